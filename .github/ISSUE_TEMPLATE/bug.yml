name: Bug report
description: Two holders, a stuck lock, a misleading error, or a mistake in the documentation
body:
  - type: markdown
    attributes:
      value: |
        To report a vulnerability, use *Report a vulnerability* on the Security tab instead.
  - type: textarea
    id: what
    attributes:
      label: What happened, and what did you expect?
      description: A failing test or a small program is the best description.
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: |
        Log lines that begin with `latchkit:`, and the output of `lockctl show` for the key. Neither contains secrets, but keys may be personal data.
      render: text
  - type: input
    id: versions
    attributes:
      label: Versions
      description: The output of `go version` and `go list -m github.com/latchkit/latchkit github.com/redis/go-redis/v9`.
    validations:
      required: true
  - type: input
    id: redis
    attributes:
      label: Redis or PostgreSQL version and topology
      placeholder: "Redis 7.2, Sentinel; or ElastiCache, Valkey 8, cluster mode"
    validations:
      required: true

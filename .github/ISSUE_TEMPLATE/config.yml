blank_issues_enabled: true
contact_links:
  - name: Security vulnerability
    url: https://github.com/latchkit/latchkit/security/advisories/new
    about: Report it privately.
  - name: A lock is stuck in production
    url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md
    about: The runbook explains how to find the holder and release the lock.

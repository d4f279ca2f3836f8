name: Feature request
description: Something that you cannot do with latchkit today
body:
  - type: textarea
    id: use-case
    attributes:
      label: What do you want to do?
      description: Describe the work that needs a lock, and what happens today.
    validations:
      required: true
  - type: textarea
    id: api
    attributes:
      label: Proposed API, if you have one
      render: go

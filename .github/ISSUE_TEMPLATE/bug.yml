name: Bug
description: Something does not do what the documentation says
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        For a vulnerability, use "Report a vulnerability" on the Security page instead.
        Leave out secrets: `JOINTLAMBDA_KEYS`, passwords of databases, tickets.
  - type: textarea
    id: what
    attributes:
      label: What happened, and what did you expect?
      description: Paste the whole message. If a run went wrong, add what `status RUN` or `doctor` prints.
    validations:
      required: true
  - type: textarea
    id: how
    attributes:
      label: How can we see it ourselves?
      description: The smallest workflow that shows it, and the command. A failed fault test prints its schedule; add that too.
    validations:
      required: true
  - type: input
    id: where
    attributes:
      label: Where does it run?
      description: The version of jointlambda and of Rust, and embedded clouds, AWS, Alibaba Cloud or your own server.
      placeholder: 0.1.0, Rust 1.100, AWS and Alibaba Cloud
    validations:
      required: true

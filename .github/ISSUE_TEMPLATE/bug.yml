name: Bug report
description: An order, a command or the installation does not behave as the manual says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        Do not paste the contents of a Secret. If the fault gives somebody access that they should not have, follow SECURITY.md instead.
  - type: textarea
    id: what
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: How can it be repeated?
      description: The order's manifest and your commands. It helps most if it also happens with `make demo`.
    validations:
      required: true
  - type: textarea
    id: explain
    attributes:
      label: The order's state
      description: The output of `c5c3-orders explain KIND NAME -n NAMESPACE`.
      render: text
  - type: textarea
    id: doctor
    attributes:
      label: The installation
      description: The output of `c5c3-orders --version` and of `c5c3-orders doctor`, and the version of K-ORC.
      render: text
    validations:
      required: true

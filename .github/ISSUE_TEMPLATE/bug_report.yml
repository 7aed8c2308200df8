name: Bug report
description: Something does not work as the manual says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        **Do not report a vulnerability here, because issues are public.**
        [SECURITY.md](../blob/HEAD/SECURITY.md) explains how to report it privately.
  - type: input
    id: version
    attributes:
      label: Version
      description: The output of `vibemqd --version`.
    validations:
      required: true
  - type: textarea
    id: configuration
    attributes:
      label: Configuration
      description: Your vibemqd.yaml and the files in conf.d. Remove passwords, tokens and other secrets first.
      render: yaml
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
      description: What you did, what you expected, and what happened instead.
    validations:
      required: true
  - type: textarea
    id: log
    attributes:
      label: Log
      description: The broker's log from that time, if you have it.
      render: text

name: Prepare
description: Installs Python and micromamba, and restores the programs of the local stack.
inputs:
  python:
    description: The version of Python.
    default: "3.11"
runs:
  using: composite
  steps:
    - uses: actions/setup-python@v6
      id: python
      with:
        python-version: ${{ inputs.python }}
    # The stack takes its servers from conda-forge, which is quicker than building them.
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - uses: actions/cache@v4
      with:
        # An exclusion has no effect below an included folder, so the folder's entries are included instead.
        path: |
          ~/.cache/c5c3-orders/*
          !~/.cache/c5c3-orders/instances
        key: stack-${{ steps.python.outputs.python-version }}-${{ hashFiles('deploy/local/provide/**', 'deploy/local/programs/**', 'deploy/local/*.lock') }}
    - run: make .venv/ready PYTHON=python
      shell: bash

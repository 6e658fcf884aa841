name: Prepare
description: Installs Python and micromamba, and restores the programs of the local stack.
runs:
  using: composite
  steps:
    - uses: actions/setup-python@ece7cb06caefa5fff74198d8649806c4678c61a1 # v6.3.0
      id: python
      with:
        python-version-file: .python-version
    # The stack takes its servers from conda-forge, which is quicker than building them.
    - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
      with:
        init-shell: none
    - uses: actions/cache@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
      with:
        # An exclusion has no effect below an included folder, so the folder's entries are included instead.
        path: |
          ~/.cache/c5c3-orders/*
          !~/.cache/c5c3-orders/instances
        key: stack-${{ steps.python.outputs.python-version }}-${{ hashFiles('deploy/local/provide/**', 'deploy/local/programs/**', 'deploy/local/*.lock') }}
    - run: make .venv/ready PYTHON=python
      shell: bash

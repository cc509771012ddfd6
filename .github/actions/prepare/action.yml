name: prepare
description: Installs what the make targets expect on PATH. They install the rest themselves.

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - shell: bash
      run: |
        apt-get update -q
        apt-get install -qy --no-install-recommends python3-venv
        rustup component add clippy rustfmt
        # The checkout belongs to the runner's user, and the gate reads it with git.
        git config --global --add safe.directory "$GITHUB_WORKSPACE"

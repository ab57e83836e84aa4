name: tools
description: Prepares the container of a job, which is Debian with Go and git.
runs:
  using: composite
  steps:
    - run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get update -qq
        apt-get install -y -qq --no-install-recommends bzip2 nodejs npm python3-venv
      shell: bash
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none

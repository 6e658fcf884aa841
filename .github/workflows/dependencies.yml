# Dependabot cannot write the lock files, so this workflow proposes their update. It also checks them for known
# vulnerabilities. CONTRIBUTING.md names the repository setting that it needs.
name: Dependencies

on:
  schedule:
    - cron: "23 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # This is a separate job, so that a finding does not block the update that may fix it.
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - run: pipx install pip-audit==2.10.1
      - run: >-
          pip-audit --strict --disable-pip --require-hashes
          -r requirements.lock -r deploy/image/requirements.lock -r deploy/image/build.lock

  update:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      actions: write
      contents: write
      pull-requests: write
    env:
      BRANCH: update-lock-files
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - run: pipx install uv
      - run: make lock ARGS=--upgrade
      - name: Open or renew the pull request
        run: |
          if git diff --quiet; then
            exit 0
          fi
          git switch --create "$BRANCH"
          git -c user.name="$GITHUB_ACTOR" -c user.email="$GITHUB_ACTOR@users.noreply.github.com" \
            commit --all --message "Update the locked Python packages"
          git push --force origin "$BRANCH"
          if [ -z "$(gh pr list --head "$BRANCH" --json number --jq '.[]')" ]; then
            gh pr create --fill --head "$BRANCH"
          fi
          # A push with the workflow's own token starts no other workflow.
          gh workflow run ci.yml --ref "$BRANCH"

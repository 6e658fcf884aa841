# Dependabot cannot write the lock files, so this workflow proposes their update.
name: Dependencies

on:
  schedule:
    - cron: "23 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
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
      - uses: actions/checkout@v5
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

# workflows/dependencies.yml updates the Python packages. The stack's programs are pinned by hand, to the versions in docs/versions.md.
version: 2
updates:
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/prepare]
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]

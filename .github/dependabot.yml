# Go modules are left out, because go.mod requires the oldest supported versions on purpose. The
# weekly workflow tests the newest.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    groups:
      actions:
        patterns: ["*"]

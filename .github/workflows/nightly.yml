# make test-all, with a job for each part, and the search for known vulnerabilities.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-all:
    uses: ./.github/workflows/parts.yml
    with:
      of: all

  vulnerabilities:
    uses: ./.github/workflows/command.yml
    with:
      command: make lint

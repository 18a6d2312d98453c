# The gate for each change.
name: gate

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/command.yml
    with:
      command: .ci/run

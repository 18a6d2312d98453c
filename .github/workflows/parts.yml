# Runs each part of make test-all or make soak as a job of its own. The test runner lists them, so a new part needs no change here.
name: parts

on:
  workflow_call:
    inputs:
      of:
        description: all, or soak.
        type: string
        required: true
      minutes:
        description: The time after which a job counts as hung.
        type: number
        default: 120

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      targets: ${{ steps.list.outputs.targets }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
          cache: false
      - id: list
        shell: bash
        run: |
          targets=$(go run ./test/framework/run targets "$OF" | jq --raw-input --null-input --compact-output '[inputs]')
          echo "targets=$targets" >>"$GITHUB_OUTPUT"
        env:
          OF: ${{ inputs.of }}

  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(needs.list.outputs.targets) }}
    uses: ./.github/workflows/command.yml
    with:
      command: make ${{ matrix.target }}
      minutes: ${{ inputs.minutes }}

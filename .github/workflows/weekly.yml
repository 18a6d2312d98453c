# make soak, with a job for each part.
name: weekly

on:
  schedule:
    - cron: "43 3 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    uses: ./.github/workflows/parts.yml
    with:
      of: soak
      minutes: 360

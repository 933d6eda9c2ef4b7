name: Tests

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    env:
      # The full tier runs every night and on demand.
      FULL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-dotnet@v4
        with:
          dotnet-version: 11.0.x
      - uses: actions/setup-node@v4
        with:
          node-version: 26

      # The tests run as root, because those with network namespaces and small disks are skipped otherwise. sudo would reset PATH.
      - name: Run the default tier
        if: env.FULL != 'true'
        timeout-minutes: 30
        run: sudo --preserve-env env "PATH=$PATH" .ci/run
      - name: Run the full tier
        if: env.FULL == 'true'
        run: sudo --preserve-env env "PATH=$PATH" ./tkv test --full

  # The tests that need Linux or root skip themselves.
  other-systems:
    strategy:
      fail-fast: false
      matrix:
        system: [windows-2025, macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-dotnet@v4
        with:
          dotnet-version: 11.0.x
      - run: dotnet test

  docs:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-dotnet@v4
        with:
          dotnet-version: 11.0.x
      - run: ./tkv docs
      - uses: actions/upload-artifact@v4
        with:
          name: site
          path: artifacts/docs/site
          include-hidden-files: true

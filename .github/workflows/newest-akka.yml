# The packages accept any newer Akka.NET 1.5, and src/Actors/Workarounds depends on its internals.
name: Newest Akka.NET

on:
  schedule:
    - cron: "29 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    env:
      TkvNewestAkka: "true"
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-dotnet@v4
        with:
          dotnet-version: 11.0.x
      - run: dotnet list src/Actors package
      - run: sudo --preserve-env env "PATH=$PATH" ./tkv test --full actors akka faults host hosting webconsole

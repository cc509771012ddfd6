# Simulations and faults with seeds that no earlier night has had. A failure prints its seed, and tests/README.md says how to
# replay it and keep it as a test.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: rust:1.100.1-bookworm
      # Tests create network namespaces and mount disks of their own.
      options: --privileged --init --shm-size 2g
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: simulated clusters
            run: >-
              PORTOLAN_SEED=$((GITHUB_RUN_NUMBER * 1000)) PORTOLAN_SEEDS=1000
              cargo test -p portolan-shards --test simulation -- whatever_happens no_harm_is_done
          - name: property tests
            run: PROPTEST_RNG_SEED=$((GITHUB_RUN_NUMBER + 1)) make test
          - name: faults of members
            run: make faults PART=group SEED=$((GITHUB_RUN_NUMBER * 1000))
          - name: faults of clusters
            run: make faults PART=clusters SEED=$((GITHUB_RUN_NUMBER * 1000))
          - name: resharding
            run: make faults PART=resharding SEED=$((GITHUB_RUN_NUMBER * 1000))
          - name: twins
            run: make faults PART=twins SEED=$((GITHUB_RUN_NUMBER * 1000))
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: ${{ matrix.run }}
        env:
          PORTOLAN_TESTS_STRICT: "1"

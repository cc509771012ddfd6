# For a tag such as v1.2.3: builds the files of the release on both architectures, and attaches them to a draft.
# A maintainer publishes the draft.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        include:
          - {architecture: x86_64, runner: ubuntu-24.04}
          - {architecture: aarch64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    # The program needs the C library of this release of Debian, or a later one. The image gets its libraries from it.
    container: rust:1.95.0-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          if ! grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml; then
            echo "the tag $GITHUB_REF_NAME is not the version in Cargo.toml" >&2
            exit 1
          fi
      - name: Install the tools
        run: |
          apt-get update -q
          apt-get upgrade -qy
          apt-get install -qy --no-install-recommends busybox dpkg-dev python3 rpm umoci
          # The checkout belongs to the runner's user. The build reads the commit and its time from git.
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make release
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.architecture }}
          path: target/release-files
          if-no-files-found: error

  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          path: target/built
      - run: host/portolan/package/merge.sh target/release-files target/built/*
      - name: Create the draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Portolan ${GITHUB_REF_NAME#v}" \
            --notes "CHANGELOG.md lists the changes, and docs/install.md describes the files." target/release-files/*

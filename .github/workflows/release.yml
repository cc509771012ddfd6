# For a tag such as v1.2.3: builds the files of the release for both architectures, and attaches them to a draft.
# A maintainer publishes the draft.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    # The image gets its libraries from this release of Debian.
    container: rust:1.100.1-bookworm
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
      - name: Update the certificate authorities
        run: |
          apt-get update -q
          apt-get upgrade -qy
          # The checkout belongs to the runner's user. The build reads the commit and its time from git.
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make release
      - uses: actions/upload-artifact@v4
        with:
          name: release-files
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
          name: release-files
          path: target/release-files
      - name: Create the draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Portolan ${GITHUB_REF_NAME#v}" \
            --notes "CHANGELOG.md lists the changes, and docs/install.md describes the files." target/release-files/*

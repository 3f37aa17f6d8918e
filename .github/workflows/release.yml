# A tag such as v0.1.1 builds the packages, pushes the image, and drafts a release.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  packages:
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04, flags: "" }
          - { arch: arm64, runner: ubuntu-24.04-arm, flags: --no-clients }
    runs-on: ${{ matrix.runner }}
    # The binary then runs with the C library of Debian 12 and later.
    container: rust:1.100-bookworm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag is the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - if: matrix.arch == 'amd64'
        uses: actions/setup-dotnet@v5
        with:
          dotnet-version: 8.0.x
      - run: apt-get update && apt-get install --yes --no-install-recommends dpkg-dev python3-venv
      - run: cargo xtask dist ${{ matrix.flags }}
        env:
          KVS_MAINTAINER: ${{ vars.KVS_MAINTAINER }}
      - name: Try the Debian package
        run: |
          apt-get install --yes ./target/packages/*.deb
          test "$(kvs --version)" = "kvs ${GITHUB_REF_NAME#v}+${GITHUB_SHA::7}"
          kvs demo --backend rocksdb
      # One copy of the chart is enough.
      - if: matrix.arch != 'amd64'
        run: rm target/packages/kvs-chart-*
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.arch }}
          path: target/packages
          if-no-files-found: error

  image:
    needs: packages
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build, try and push the image
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-${{ matrix.arch }}"
          docker build --file deploy/Dockerfile --build-arg "KVS_BUILD_COMMIT=$GITHUB_SHA" --tag "$image" .
          docker run --rm "$image" demo --backend rocksdb
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          docker push "$image"

  release:
    needs: [packages, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - name: Give both images one tag
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}"
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
      - uses: actions/download-artifact@v5
        with:
          pattern: packages-*
          merge-multiple: true
      - name: Draft the release
        run: |
          sha256sum kvs* Kvs.* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" kvs* Kvs.* SHA256SUMS --repo "$GITHUB_REPOSITORY" --draft --verify-tag \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."

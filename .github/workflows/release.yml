# A tag such as v0.1.0 publishes the executables, the site, the npm package and the crates. CONTRIBUTING.md lists the
# set-up. A target without it is skipped with a notice.
#
# A registry never accepts a version twice, so publishing starts only after all tests and builds have passed. Each
# publishing job can be run again. The jobs that hold credentials compile nothing and install no npm packages.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

defaults:
  run:
    # Naming the shell turns on `pipefail`.
    shell: bash

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install --no-self-update
      - name: Check that the tag names the workspace's version
        run: |
          version=$(cargo metadata --locked --no-deps --format-version 1 |
            jq -r '.packages[] | select(.name == "quorumscope") | .version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has version $version."
            exit 1
          fi

  test:
    needs: version
    uses: ./.github/workflows/test.yml

  # Builds the site, the npm package and the executable for Linux x86-64, and tests that executable in Chrome.
  dist:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      # Ubuntu lets Chrome start its sandbox, but not an unpackaged Chromium.
      CHROME: /usr/bin/google-chrome
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: rustup toolchain install --no-self-update
      - run: cargo xtask dist
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: target/dist
          overwrite: true

  # The other platforms embed the site that `dist` has built and tested.
  executables:
    needs: dist
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu }
          - { os: macos-15, target: aarch64-apple-darwin }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: target/dist
      - run: mkdir dist && tar -xzf target/dist/quorumscope-site-*.tar.gz -C dist
      - run: rustup toolchain install --no-self-update
      - run: cargo build --locked --release -p quorumscope --features embed-page,extras
      - run: target/release/quorumscope run leader-crash
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: target/release/quorumscope
          overwrite: true

  publish-executables:
    needs: [test, executables]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          pattern: "{dist,aarch64-*}"
          path: artifacts
      - name: Pack each executable with the licences
        run: |
          mkdir assets
          mv artifacts/dist/*.tgz artifacts/dist/*.tar.gz assets
          mv artifacts/dist artifacts/x86_64-unknown-linux-gnu
          for dir in artifacts/*; do
            # Artifacts lose their file modes.
            chmod +x "$dir/quorumscope"
            archive="assets/quorumscope-${GITHUB_REF_NAME#v}-${dir##*/}.tar.gz"
            tar -czf "$archive" LICENSE-APACHE LICENSE-MIT -C "$dir" quorumscope
          done
          cd assets
          sha256sum quorumscope-* >SHA256SUMS
      - name: Publish the GitHub release
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: |
          tag=$GITHUB_REF_NAME
          # The release exists after an earlier attempt, or if the owner created the tag with it.
          if ! assets=$(gh release view "$tag" --json assets --jq '.assets[].name'); then
            gh release create "$tag" --draft --verify-tag --title "$tag" --prerelease="$PRERELEASE" \
              --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$tag/CHANGELOG.md)."
          fi
          # The checksums are uploaded last, so they mark a complete set of files, which must not change any more.
          if ! grep -qx SHA256SUMS <<<"$assets"; then
            gh release upload "$tag" --clobber assets/quorumscope-*
            gh release upload "$tag" assets/SHA256SUMS
          fi
          if [ "$(gh release view "$tag" --json isDraft --jq .isDraft)" = true ]; then
            gh release edit "$tag" --draft=false
          fi

  # A separate job, because GitHub rejects a tag in the environment `github-pages` before any step can check the set-up.
  pages-setup:
    needs: [test, executables]
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      pages: read
    outputs:
      source: ${{ steps.pages.outputs.source }}
    steps:
      - id: pages
        name: Read the source of GitHub Pages
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          # The status 404 means that Pages is off. Any other error fails the job.
          if ! pages=$(gh api "repos/$GITHUB_REPOSITORY/pages"); then
            test "$(jq -r .status <<<"$pages")" = 404
          fi
          echo "source=$(jq -r .build_type <<<"$pages")" >>"$GITHUB_OUTPUT"
      - if: steps.pages.outputs.source != 'workflow'
        run: echo "::notice title=Site not published::The source of GitHub Pages is not GitHub Actions. See CONTRIBUTING.md."

  publish-site:
    needs: pages-setup
    if: needs.pages-setup.outputs.source == 'workflow'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    env:
      # The deployment fails if an earlier attempt has left an artifact of the same name.
      ARTIFACT: site-${{ github.run_attempt }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: dist
      - run: mkdir site && tar -xzf quorumscope-site-*.tar.gz -C site
      - uses: actions/upload-pages-artifact@v5
        with:
          name: ${{ env.ARTIFACT }}
          path: site
      - id: deployment
        uses: actions/deploy-pages@v5
        with:
          artifact_name: ${{ env.ARTIFACT }}

  # Uses trusted publishing, because npm is withdrawing tokens that publish without a second factor.
  publish-npm:
    needs: [test, executables]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: dist
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - name: Publish the npm package
        env:
          NPM_TRUSTED_PUBLISHER: ${{ vars.NPM_TRUSTED_PUBLISHER }}
          DIST_TAG: ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}
        run: |
          version=${GITHUB_REF_NAME#v}
          if [ "$NPM_TRUSTED_PUBLISHER" != true ]; then
            echo "::notice title=npm package not published::NPM_TRUSTED_PUBLISHER is not true. See CONTRIBUTING.md."
          elif [ "$(npm view "quorumscope@$version" version 2>/dev/null)" = "$version" ]; then
            echo "npm has version $version already"
          else
            npm publish "./quorumscope-$version.tgz" --tag "$DIST_TAG"
          fi

  # Uses a token, because trusted publishing cannot create a crate, and must be set up for each one.
  publish-crates:
    needs: [test, executables]
    runs-on: ubuntu-24.04
    # The first release waits for the rate limit on new crates.
    timeout-minutes: 180
    environment: release
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install --no-self-update
      - name: Publish the crates
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
        run: |
          if [ -z "$CARGO_REGISTRY_TOKEN" ]; then
            echo "::notice title=Crates not published::CARGO_REGISTRY_TOKEN is not set. See CONTRIBUTING.md."
          else
            .github/publish-crates.sh
          fi

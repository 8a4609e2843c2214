name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  # Runs the tests, and builds and tests the wheels and the sdist.
  build:
    uses: ./.github/workflows/ci.yml

  # Runs the slow rows too, which ci.yml leaves out.
  all-tests:
    uses: ./.github/workflows/all-tests.yml

  attach:
    needs: [build, all-tests]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          # The durations that all-tests.yml uploads must not be attached to the release.
          pattern: "{wheels-*,sdist}"
          path: dist
          merge-multiple: true
      - name: Check that the tag is the version in pyproject.toml
        run: ls "dist/roamcheck-${TAG#v}.tar.gz"
      # The release exists already if it made the tag, or if this job is repeated.
      - name: Attach the wheels and the sdist
        run: |
          if gh release view "$TAG" > /dev/null; then
            gh release upload "$TAG" dist/* --clobber
          else
            gh release create "$TAG" dist/* --verify-tag --notes "See CHANGELOG.md."
          fi

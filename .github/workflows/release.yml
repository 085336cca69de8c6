# A tag such as v0.2.0 publishes both packages, once everything in ci.yml and full.yml has passed. In ci.yml the tarball was made once, and tried on each platform (Windows on ARM may be left out).
# What is published are those very files. On npm both packages have to name this workflow as their trusted publisher; there is no token. docs/internals/releasing.md says how to publish them the first time.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  full:
    uses: ./.github/workflows/full.yml

  publish:
    needs: [ci, full]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: npm
    permissions:
      id-token: write # says to npm which workflow built this
    steps:
      # No code of the repository runs here, nor of its dependencies.
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 26
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: tarball
          path: package
      - name: Is the tag the version of the package?
        run: test -f "package/rotunda-${GITHUB_REF_NAME#v}.tgz"
      # npm refuses a version twice. Skipping what it has lets a job that failed halfway be run again.
      - name: Publish
        run: |
          version="${GITHUB_REF_NAME#v}"
          for tarball in ./package/rotunda-*.tgz ./package/client/rotunda-client-*.tgz; do
            name="$(basename "$tarball" "-$version.tgz")"
            if [ "$(npm view "$name@$version" dist.shasum 2>/dev/null)" = "$(sha1sum "$tarball" | cut -d ' ' -f 1)" ]; then
              echo "$name@$version is already published"
            else
              npm publish "$tarball" --provenance --access public
            fi
          done

# Builds image, charts and wheel for a tag, and attaches them to a draft release. CONTRIBUTING.md has the steps before.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  release:
    needs: ci
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - uses: ./.github/actions/prepare
      - name: Name the version and the registry
        run: |
          echo "VERSION=${GITHUB_REF_NAME#v}" >> "$GITHUB_ENV"
          echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >> "$GITHUB_ENV"
      - name: Build the wheel and the charts, and compare their versions with the tag
        run: |
          make dist ARGS="--image-repository $REGISTRY/c5c3-orders"
          ls "dist/c5c3_orders-$VERSION-py3-none-any.whl" "dist/c5c3-orders-$VERSION.tgz" "dist/target-cluster-access-$VERSION.tgz"
      - name: Pin the base images to the digests that their tags have now
        run: |
          for name in BASE TEMPORAL; do
            image=$(sed -n "s/^ARG $name=//p" deploy/image/Dockerfile)
            docker pull --quiet "$image"
            pinned=$(docker inspect --format '{{index .RepoDigests 0}}' "$image")
            echo "$name=$image@${pinned#*@}" >> "$GITHUB_ENV"
          done
      - name: Build the image, and start it
        run: |
          docker build -f deploy/image/Dockerfile --build-arg BASE --build-arg TEMPORAL -t "$REGISTRY/c5c3-orders:$VERSION" .
          docker run --rm --read-only "$REGISTRY/c5c3-orders:$VERSION" --help
      - name: Push the image and the charts
        env:
          TOKEN: ${{ github.token }}
        run: |
          echo "$TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          echo "$TOKEN" | helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          docker push "$REGISTRY/c5c3-orders:$VERSION"
          for chart in dist/*.tgz; do
            helm push "$chart" "oci://$REGISTRY/charts"
          done
      - name: Draft the release, with its part of the changelog
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v version="$VERSION" '/^## / { wanted = ($2 == version); next } wanted' CHANGELOG.md > notes.md
          echo "The image is built from $BASE and $TEMPORAL." >> notes.md
          gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --title "$VERSION" --notes-file notes.md

# Publishes the release that a tag names. The repository needs the secret NUGET_API_KEY.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    outputs:
      version: ${{ steps.version.outputs.version }}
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
      # ./tkv test downloads the programs that tests need with apt-get and micromamba.
      - uses: mamba-org/setup-micromamba@v2
      - name: Check that the tag names the version
        id: version
        run: |
          version=$(dotnet msbuild src/Host -getProperty:Version)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Directory.Build.props has the version $version."
            exit 1
          fi
          echo "version=$version" >>"$GITHUB_OUTPUT"
      # No test may be skipped. TidbTests is left out on purpose: it needs a tidb-server, and is run by hand.
      - name: Run the full tier
        run: sudo --preserve-env env "PATH=$PATH" ./tkv test --full --fail-on-skip --filter 'FullyQualifiedName!~Tidb.TidbTests.'

  upgrade:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-dotnet@v4
        with:
          dotnet-version: 11.0.x
      # Without an earlier tag, the previous release is the commit of 1.0.0-rc.1.
      - name: Upgrade a cluster from the previous release
        run: |
          previous=$(git describe --tags --abbrev=0 --match 'v*' HEAD^ || echo a0eda00e)
          ./tkv stress upgrade --from "$previous"
          ./tkv stress upgrade --from "$previous" --workload txn --tls

  publish:
    needs: [test, upgrade]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
    env:
      VERSION: ${{ needs.test.outputs.version }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-dotnet@v4
        with:
          dotnet-version: 11.0.x
      - uses: docker/setup-buildx-action@v3

      - name: Write the packages, the archives and the chart
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/tikvactors
          echo "IMAGE=$image" >>"$GITHUB_ENV"
          ./tkv pack
          cp -r deploy/helm/tikvactors artifacts/chart
          sed -i "s|^  repository: .*|  repository: $image|" artifacts/chart/values.yaml
          helm package artifacts/chart --version "$VERSION" --app-version "$VERSION" --destination artifacts/packages
          cd artifacts/packages
          sha256sum -- *.tar.gz *.tgz >SHA256SUMS
      - name: Try the image
        run: |
          docker buildx build --file deploy/container/Dockerfile --tag tikvactors:dev --load .
          export COMPOSE_FILE=deploy/container/compose.yaml
          docker compose up --wait --wait-timeout 180
          docker compose exec -T tkv1 tkv raw put hello world
          test "$(docker compose exec -T tkv2 tkv raw get hello)" = world
          docker compose down --volumes

      - name: Publish the image and the chart
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker buildx build --file deploy/container/Dockerfile --platform linux/amd64,linux/arm64 --tag "$IMAGE:$VERSION" --push \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --label "org.opencontainers.image.version=$VERSION" --label "org.opencontainers.image.revision=$GITHUB_SHA" .
          helm push "artifacts/packages/tikvactors-$VERSION.tgz" "oci://${IMAGE%/*}/charts"
      - name: Publish the packages
        env:
          NUGET_API_KEY: ${{ secrets.NUGET_API_KEY }}
        run: >-
          dotnet nuget push "artifacts/packages/*.nupkg" --source https://api.nuget.org/v3/index.json --api-key "$NUGET_API_KEY"
          --skip-duplicate
      - name: Publish the archives
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          options=(--verify-tag --title "TiKvActors $VERSION")
          [[ $VERSION != *-* ]] || options+=(--prerelease)
          gh release create "$GITHUB_REF_NAME" "${options[@]}" artifacts/packages/{*.tar.gz,*.tgz,SHA256SUMS} \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."

# packaging/README.md lists the variables and the secrets.
name: Release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
permissions:
  contents: read
concurrency: release
jobs:
  test:
    uses: ./.github/workflows/ci.yml
  build:
    needs: test
    runs-on: ubuntu-24.04
    container: golang:1.26-bookworm
    environment: release
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/tools
      - name: Check that the version has its date and its test data
        run: |
          grep -F "## ${GITHUB_REF_NAME#v} (20" CHANGELOG.md
          test -f "cmd/internal/server/testdata/releases/${GITHUB_REF_NAME#v}.tar.gz"
      - run: |
          apt-get install -y -qq --no-install-recommends apt-utils gnupg
          micromamba create -qy -p /opt/helm --override-channels -c conda-forge kubernetes-helm=4.2.0
          echo /opt/helm/bin >>"$GITHUB_PATH"
      - run: printenv SECRET_KEY | gpg --batch --import
        env:
          SECRET_KEY: ${{ secrets.SECRET_KEY }}
      - run: make release
        env:
          SIGNING_KEY: ${{ vars.SIGNING_KEY }}
          SITE_URL: ${{ vars.SITE_URL }}
          SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}/tree/${{ github.ref_name }}
          IMAGE: ${{ vars.IMAGE }}
      - uses: actions/upload-artifact@v6
        with: {name: release, path: release}
  publish:
    needs: build
    runs-on: ubuntu-24.04
    environment: github-pages
    permissions: {contents: write, packages: write, pages: write, id-token: write}
    steps:
      - uses: actions/download-artifact@v7
        with: {name: release}
      - name: Push the images
        run: |
          image=$(cat image)
          printenv PASSWORD | docker login --username "$LOGIN" --password-stdin "${image%%/*}"
          for arch in amd64 arm64; do
            docker load --input files/*_"$arch".image.tar
            docker tag localhost/aureole "$image-$arch"
            docker push "$image-$arch"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
        env:
          LOGIN: ${{ vars.REGISTRY_USER || github.actor }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --notes "${SITE_URL%/}/CHANGELOG.html" files/*
        env:
          GH_TOKEN: ${{ github.token }}
          SITE_URL: ${{ vars.SITE_URL }}
      - uses: actions/upload-pages-artifact@v4
        with: {path: site}
      - uses: actions/deploy-pages@v4

#!/bin/sh
# What "make release" does: release.sh ARCHITECTURE... It replaces the directory release, and only if everything was
# built and signed. It uploads nothing. README.md describes the variables.
set -eu
cd "$(dirname "$0")/.."
umask 022

fail() { printf 'make release: %s; see packaging/README.md\n' "$*" >&2; exit 1; }

# need VARIABLE PATTERN WHAT
need() { printenv "$1" | grep -Eqx "$2" || fail "set $1 to $3"; }

url='https?://[A-Za-z0-9._:/~-]+'
need SIGNING_KEY '[0-9A-Fa-f]{40}' 'the fingerprint of a key of gpg'
need SITE_URL "$url" 'the address of the site, such as https://aureole.example'
need SOURCE_URL "$url" 'the address of the source tree, such as https://github.com/OWNER/aureole/tree/v0.1.0'
need IMAGE '[a-z0-9.:-]+(/[a-z0-9._-]+)+' 'the name of the image without a tag, such as registry.example/aureole'
for tool in apt-ftparchive gpg helm python3; do
	command -v $tool >/dev/null || fail "$tool is not installed"
done
echo | gpg --batch --local-user "$SIGNING_KEY" --sign >/dev/null || fail "gpg cannot sign with $SIGNING_KEY"

SITE_URL=${SITE_URL%/}
DIST_VERSION=${DIST_VERSION:-$(sh packaging/version.sh)}
MAINTAINER=$(gpg --with-colons --list-keys "$SIGNING_KEY" | awk -F: '$1 == "uid" { print $10; exit }')
export DIST_VERSION MAINTAINER
tag=$(echo "$DIST_VERSION" | tr '+~' '_-') # the tag of an image can have neither character

mkdir -p bin
work=$(mktemp -d "$PWD/bin/release.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
mkdir "$work/out"
files=$work/out/files site=$work/out/site

sh docs/site/build.sh
cp -r bin/site "$site"
sh packaging/build.sh "$@"
cp -r dist "$files"
sh packaging/apt.sh "$SIGNING_KEY" "$site/apt" "$files"/*.deb

cp -r deploy/helm/aureole "$work/chart"
cp LICENSE "$work/chart"
sed -i "s|localhost/aureole|$IMAGE|" "$work/chart/values.yaml"
helm package "$work/chart" --version "$(echo "$DIST_VERSION" | tr '~' -)" --app-version "$tag" --destination "$site/charts"
helm repo index "$site/charts" --url "$SITE_URL/charts"
echo "$IMAGE:$tag" >"$work/out/image"

cp "$site"/charts/*.tgz "$site/apt/aureole.asc" "$files"
sed -E "/runbook_url:/ { s|README|index|; s|\"(.*)\.md\"|\"$SITE_URL/\1.html\"|; }" deploy/prometheus/alerts.yml >"$files/alerts.yml"
(cd "$files" && sha256sum -- *.tgz aureole.asc alerts.yml >>SHA256SUMS)
gpg --batch --local-user "$SIGNING_KEY" --armor --detach-sign "$files/SHA256SUMS"

rm -rf release
mv "$work/out" release
echo "Serve release/site at $SITE_URL, offer release/files for download, and push the images as $IMAGE:$tag."

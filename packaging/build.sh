#!/bin/sh
# What "make dist" does: build.sh ARCHITECTURE... It replaces the directory dist, and only if everything was built.
#
# The same commit and the same versions of Go and Node.js give the same bytes. Outside a git repository, set
# DIST_VERSION and SOURCE_DATE_EPOCH. release.sh also sets SITE_URL and MAINTAINER.
set -eu
cd "$(dirname "$0")/.."

fail() { printf 'make dist: %s\n' "$*" >&2; exit 1; }

[ $# -gt 0 ] || fail "ARCHS is empty; choose from amd64 and arm64"
for arch; do
	case $arch in
	amd64 | arm64) ;;
	*) fail "there are no packages for $arch; choose ARCHS from amd64 and arm64" ;;
	esac
done
systems=${SYSTEMS:-linux}
for system in $systems; do
	case $system in
	linux | darwin) ;;
	*) fail "there are no packages for $system; choose SYSTEMS from linux and darwin" ;;
	esac
done
go=${GO:-go}
version=${DIST_VERSION:-$(sh packaging/version.sh)} || fail "git knows no version; set DIST_VERSION"
time=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)} || fail "git knows no time; set SOURCE_DATE_EPOCH"
commit=$(git rev-parse HEAD 2>/dev/null) || commit=unknown
case $version in
[!0-9]* | *[!0-9A-Za-z.+~]*) fail "\"$version\" is no version for dpkg and rpm, such as 1.2.0, 1.2.0+5 or 1.3.0~rc1" ;;
esac

mkdir -p bin
work=$(mktemp -d "$PWD/bin/dist.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
mkdir "$work/out"

echo "building the console"
sh console/make.sh build || fail "packages always have the console"
(cd console && node build.mjs "$work/console.json")

export CGO_ENABLED=0 GOAMD64=v1 GOARM64=v8.0
info=$($go list -m)/cmd/internal/buildinfo
site=$($go list -m)/core/cluster/health.site=${SITE_URL:-}
build() {
	echo "building aureole $version for $1 on $2"
	GOOS=$1 GOARCH=$2 $go build -trimpath -buildvcs=false -o "$work/$1/$2/aureole" \
		-ldflags "-s -w -X $info.version=$version -X $info.commit=$commit -X $site" ./cmd/aureole
	GOOS=$1 GOARCH=$2 $go list -buildvcs=false -deps \
		-f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/aureole >"$work/$1/$2/modules"
}
targets=
for system in $systems; do
	for arch; do
		build "$system" "$arch"
		targets="$targets $system/$arch"
	done
done
echo "packing"
$go run ./cmd/internal/manual -version "$version" -time "$time" "$work/manual"
$go -C packaging run . -source "$PWD" -built "$work" -out "$work/out" \
	-version "$version" -commit "$commit" -time "$time" -homepage "${SITE_URL:-}" \
	-maintainer "${MAINTAINER:-The Aureole Authors}" $targets
rm -rf dist
mv "$work/out" dist
ls -1 dist/*

#!/bin/sh
# The console's part of the Makefile: make.sh build|optional|lint|test [ARGUMENTS OF Playwright...].
#
#   build     bundles the console into dist/app, unless that is up to date
#   optional  like build, but without Node.js or its packages the server is built without the console
#   lint      Biome and TypeScript; like optional, it does nothing without Node.js
#   test      the flows in Chromium
set -eu
cd "$(dirname "$0")"
verb=$1
shift

# node_from VERSION reports whether Node.js is that new. Since Node.js 20, process.exit refuses a boolean.
node_from() { node -e "process.exit(parseInt(process.versions.node) < $1 ? 1 : 0)" 2>/dev/null; }

has_node() { command -v npm >/dev/null && node_from 18; }

# changed STAMP FILE... sets $sum, and reports whether the files differ from those for which the stamp was written.
changed() {
	stamp=$1
	shift
	sum=$(find "$@" -type f -exec sha256sum {} + | LC_ALL=C sort | sha256sum)
	[ "$(cat "$stamp" 2>/dev/null)" != "$sum" ]
}

install() {
	changed node_modules/.installed package.json package-lock.json || return 0
	echo "==> Installing the console's npm packages into console/node_modules" >&2
	npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >&2 && echo "$sum" >"$stamp"
}

build() {
	changed node_modules/.built src build.mjs tsconfig.json package-lock.json || [ ! -e dist/app/index.html ] || return 0
	node build.mjs && echo "$sum" >"$stamp"
}

# without says why the console is left out, and removes an earlier build that may not fit the server.
without() {
	echo "==> Building without the web console: $*" >&2
	rm -rf dist/app
	exit 0
}

needs='it needs Node.js 18 or later and npm (sudo apt-get install nodejs npm).'
if ! has_node; then
	[ "$verb" != optional ] || without "$needs"
	echo "The console is left out: $needs" >&2
	[ "$verb" = lint ]
	exit
fi
if ! install; then
	[ "$verb" != optional ] || without "npm could not install its packages."
	exit 1
fi
case $verb in
build | optional) build ;;
lint) npm run --silent lint ;;
test)
	# Playwright needs Node.js 20, and Debian 12 has 18. Node.js itself is also an npm package.
	node_from 20 || exec npx --yes -p node@22 playwright test "$@"
	exec npx playwright test "$@"
	;;
esac

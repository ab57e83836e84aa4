#!/bin/sh
# "make test-all": runs the lint, every tier and every long test, one after the other, and ends with a table.
# It remembers in bin/test-all what has passed on this commit, and skips that next time. PIECES selects some.
set -eu
cd "$(dirname "$0")/.."

if [ -n "$(git status --porcelain)" ]; then
	echo 'The working tree has changes. Commit them: the results are remembered for a commit.' >&2
	exit 2
fi
results=bin/test-all/$(git rev-parse HEAD)
mkdir -p "$results"
long=$(sed -n 's|^\(long/[a-z-]*\):.*|\1|p' integration/long.mk)
pieces=${PIECES:-lint test test-race test-system test-console $long test-server}
file() { echo "$results/$(echo "$1" | tr / -)"; }

table() {
	code=0
	printf '\n%-20s %-8s %8s  %s\n' piece result seconds log
	for piece in $pieces; do
		read -r result seconds 2>/dev/null <"$(file "$piece")" || { result=not-run seconds=; }
		printf '%-20s %-8s %8s  %s\n' "$piece" "$result" "$seconds" "${seconds:+$(file "$piece").log}"
		[ "$result" = passed ] || code=1
	done
	exit $code
}
trap table INT TERM

for piece in $pieces; do
	grep -qs '^passed' "$(file "$piece")" && continue
	echo "make $piece, since $(date +%T); output in $(file "$piece").log"
	rm -f "$(file "$piece")"
	start=$(date +%s) result=passed first=
	[ "$piece" != test-console ] || first=setup/console
	# Each piece takes its settings from the Makefile, and not from the make that has called this script.
	env -u GOFLAGS -u MAKEFLAGS make $first "$piece" TESTFLAGS=-count=1 >"$(file "$piece").log" 2>&1 || result=FAILED
	echo "$result $(($(date +%s) - start))" >"$(file "$piece")"
done
table

# Sourced by every mutants.sh, in the root of the repository. The script's argument is a pattern that selects mutants
# by name, or --check, which only verifies that each mutant still changes its file. The script ends with "exit $missed".
tmp=$(mktemp -d) only=${1:-.} missed=0
trap 'rm -rf "$tmp"' EXIT

# mutate NAME FILE SED-SCRIPT writes $tmp/mutant.go, and $tmp/overlay.json for go's flag -overlay. It returns 1 if the
# mutant is not to be tested.
mutate() {
	[ "$only" = --check ] || echo "$1" | grep -Eq "$only" || return 1
	if ! sed "$3" "$2" >"$tmp/mutant.go" || cmp -s "$2" "$tmp/mutant.go"; then
		echo "OUTDATED  $1: its sed script does not change $2"
		missed=1
		return 1
	fi
	echo "{\"Replace\": {\"$PWD/$2\": \"$tmp/mutant.go\"}}" >"$tmp/overlay.json"
	[ "$only" != --check ]
}

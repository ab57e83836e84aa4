#!/bin/sh
# Prints the version of the packages for the repository in the working directory. dpkg and rpm sort these versions in
# the order of the commits, which they would not do with those of "git describe".
#
#   1.2.0      the tag v1.2.0                1.2.0+5          five commits later
#   1.3.0~rc1  the tag v1.3.0-rc1            1.2.0+5.dirty    with changes that are not committed
#   0.0.0+812  812 commits without any tag
set -eu

tag=$(git describe --tags --abbrev=0 --match 'v[0-9]*' 2>/dev/null) || tag=
commits=$(git rev-list --count "${tag:+$tag..}HEAD")
later=+$commits
if ! git diff --quiet HEAD; then
	later=$later.dirty
elif [ "$commits" = 0 ]; then
	later=
fi
echo "${tag:-v0.0.0}$later" | sed 's/^v//; s/-/~/g'

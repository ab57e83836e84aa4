#!/bin/sh
# Plants one bug at a time, and checks that the randomized test fails. The files of the repository are not changed.
# Usage, in its root: mutants.sh [PATTERN of the names]
set -eu
. integration/mutate.sh

mutant() { # name, file, sed script
	mutate "$1" "storage/volumemirror/$2" "$3" || return 0
	go test -overlay "$tmp/overlay.json" -vet off -count 1 -cpu 1 -run AnyOneFault ./storage/volumemirror \
		-mirror.rounds 30 >"$tmp/log" 2>&1 || true
	if grep -Eom1 '(lost a flushed|two writers|the copies of|the copy of|the scrub found|waited).{0,80}' "$tmp/log"; then
		echo "caught    $1"
	else
		echo "MISSED    $1"
		head "$tmp/log"
		missed=1
	fi
}

mutant 'the mirror does not sync' serve.go 's/err := r.sync(); err/err := error(nil); err/'
mutant 'the primary does not sync' set.go 's/err := s.onDisk(s.local.sync); err/err := error(nil); err/'
mutant 'a flush ignores the mirror' set.go 's/if missed == nil {/if missed == nil || true {/'
mutant 'the bitmap is not synced' set.go 's/markDirty(changed, true)/markDirty(changed, false)/'
mutant "the mirror's bitmap is ignored" connect.go 's/return full || mine/return true || mine/'
mutant 'flushes are not compared' connect.go 's/(older || theirs.hasMoreThan/(older || false \&\& theirs.hasMoreThan/'
mutant 'a rolled-back mirror is trusted' connect.go 's/full := !related .*/full := !related/'
mutant 'every difference is overwritten' connect.go 's/full := !related/full := true/'
mutant 'a dead disk stays the primary' local_copy.go 's/s.trusted.Load() && isDiskFault(err)/false/'
mutant 'a hung disk stays the primary' local_copy.go 's/AfterFunc(DiskTimeout/AfterFunc(time.Hour/'
exit $missed

#!/bin/sh
# Removes the fence from storage/kv/mysql, and checks that porcupine finds a stale read on a real Vitess. A test that
# fails for another reason does not count. The files of the repository are not changed. Run it as root, in the
# repository's root.
set -eu
. integration/mutate.sh

mutant() { # name, condition under which a transaction keeps its fence
	mutate "$1" storage/kv/mysql/transaction.go "s/if tx.store.dialer.fence && !tx.changed/& \&\& $2/" || return 0
	TMPDIR=$tmp go test -tags system,vitess -overlay "$tmp/overlay.json" -vet off -count 1 -timeout 30m ./storage/kv/mysql \
		-run TestVitessFaults -faults.only 'and vtgate cut off' >"$tmp/log" 2>&1 || true
	if grep 'verdict .* is Illegal' "$tmp/log"; then echo "caught    $1"; else echo "MISSED    $1"; tail "$tmp/log"; missed=1; fi
}

mutant 'no transaction has a fence' false
mutant 'a view has no fence' 'tx.mode != viewing'
exit $missed

#!/bin/sh
# Builds servers that break one promise each, and checks that TestGuestRecoversFromHostFailures says so. The files of the repository are not changed.
# Usage, in its root: mutants.sh [PATTERN of the names]
set -eu
. integration/mutate.sh

mutant() { # name, file, sed script, number of the death, what the test must say
	mutate "$1" "$2" "$3" || return 0
	go build -overlay "$tmp/overlay.json" -o "$tmp/aureole" ./cmd/aureole
	AUREOLE_TEST_BINARY=$tmp/aureole go test -tags system,long -vet off -count 1 ./integration/hosts -run TestGuestRecoversFromHostFailures \
		-hosts.disks -hosts.lease 6s -hosts.outages 0 -hosts.first "$4" >"$tmp/log" 2>&1 || true
	if grep "$5" "$tmp/log"; then echo "caught    $1"; else echo "MISSED    $1"; head "$tmp/log"; missed=1; fi
}

# The mirrors keep their promises until the witness writes its lines, or the guest would not even boot.
serve='response := message{op: opResponse}' lines='seen = seen || strings.Contains(string(m.data), strings.Repeat(" ", 62)+"5\\n")'
declare='s/var m message/&; var seen bool/; s/"net"/&; "strings"/'
mutant 'the fence stops nothing' hypervisor/fence/keeper.go 's/int(unix.SIGSTOP)/int(unix.SIGCONT)/' 4 'ran twice'
mutant 'the mirror drops writes' storage/volumemirror/serve.go "$declare; s/$serve/if $lines; seen \&\& m.op == opWrite { continue }; &/" 2 'lost acknowledged'
mutant 'the mirror does not sync' storage/volumemirror/serve.go "$declare; s/$serve/if $lines; seen \&\& m.op == opFlush { m.op = opPing }; &/" 3 'lost acknowledged'
mutant 'a fenced host responds to ARP' core/host/agent/hostnet/overlay.go 's/return holders.public. == "" ||\(.*\)/return holders[public] == "" || false \&\& (\1)/' 0 'another host responds'
exit $missed

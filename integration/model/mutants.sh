#!/bin/sh
# Plants one bug at a time, and checks that the model reports it. The files of the repository are not changed.
# Usage, in its root: mutants.sh [PATTERN of the names]
set -eu
. integration/mutate.sh

mutant() { # name, file, sed script, pattern of the actor that must find the violation
	mutate "$1" "$2" "$3" || return 0
	GOGC=400 go test -overlay "$tmp/overlay.json" -vet off -count 1 -cpu 1 -failfast -timeout 30m ./integration/model \
		-model.histories 20 >"$tmp/log" 2>&1 || true
	if grep -EA1 "($4) has found a violation" "$tmp/log" >"$tmp/found"; then
		echo "caught    $1"
		cut -c-200 "$tmp/found"
	else
		echo "MISSED    $1"
		head -n 20 "$tmp/log"
		missed=1
	fi
}

mutant 'CloudFormation keeps a resource that it has replaced' core/services/stack/step.go \
	's/case t.deleting() && q.ID == "":/case t.deleting() \&\& (q.ID == "" || t.Step == stepDiscard):/' stack
mutant 'Auto Scaling forgets a member without terminating its instance' core/services/autoscaling/review.go \
	's/r.terminated = append(r.terminated, m.ID)/r.release(m); return nil/' autoscaling
mutant 'SQS does not deduplicate a repeated send' core/services/queue/spool/operations.go \
	's/s.deduplicate(o.Key, &m)/false/' 'fifoqueue|fifotopic'
mutant 'tiering leaves deleted data in the remote tier' core/s3/object/cold/collect.go \
	's/if all.ofTarget(g.Body.Target) != nil {/if false {/' operator
mutant 'replication counts a broken transfer as completed' core/s3/object/replication/worker.go \
	's/w.activity.record(b, e, err)/err = nil/' replication
mutant 'account deletion leaves the queues' core/resource/closure/deletion.go \
	's/slices.Reverse(rows)/rows = slices.DeleteFunc(rows, func(row string) bool { return row[:6] == "queue." }); &/' operator
exit $missed

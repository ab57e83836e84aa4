package queue

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestQueueIsPurgedOnAFullDisk(t *testing.T) {
	const account = "111111111111"
	tight := localtest.NewLowSpace(t, localtest.Open(t, vfs.NewMem()))
	tables := table.Store{KV: tight}
	q := &Queue{Ref: Ref{Account: account, Name: "q"}, Spool: spool.NewID(spool.Queues, account)}
	testutil.Must(t, tables.Update(t.Context(), account, func(tx table.Tx) error { return queues.Put(tx, q.Name, q) }))
	tight.Short.Store(true)
	ctx := budget.For(t.Context(), "PurgeQueue")
	testutil.Must(t, tables.Update(ctx, account, func(tx table.Tx) error { return new(Service).Purge(tx, q) }))
}

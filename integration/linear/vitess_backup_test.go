//go:build vitess

package linear

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/mysqltest"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// Each client writes object after object to a bucket of its own.
func TestVitessBackupOutlastsAFailover(t *testing.T) {
	v := mysqltest.StartVitess(t)
	first, targets := startOnVitess(t, v)
	var written [8]atomic.Int64
	var stop atomic.Bool
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop.Store(true)
	path := func(client int, n int64) string { return fmt.Sprintf("/bucket%d/%d", client, n) }
	for i := range written {
		to := targets[i%len(targets)]
		if reply, err := to.Do(&wire.Request{Method: "PUT", Path: fmt.Sprint("/bucket", i)}); err != nil ||
			reply.Status != 200 {
			t.Fatalf("CreateBucket: %v %v", reply, err)
		}
		clients.Go(func() {
			for ; !stop.Load(); time.Sleep(20 * time.Millisecond) {
				r := wire.Request{Method: "PUT", Path: path(i, written[i].Load()), Body: make([]byte, 5000)}
				if reply, err := to.Do(&r); err == nil && reply.Status == 200 {
					written[i].Add(1)
				}
			}
		})
	}
	var before [len(written)]int64
	for i := range before {
		testutil.Must(t, testutil.Poll(time.Minute, func() error {
			if before[i] = written[i].Load(); before[i] < 20 {
				return fmt.Errorf("client %d has written only %d objects", i, before[i])
			}
			return nil
		}))
	}
	dir, primary, backup := t.TempDir(), v.Primary(t, "-80"), make(chan error, 1)
	go func() {
		_, err := first.CLI("backup", dir, "--keys", "clear", "--rate", "0")
		backup <- err
	}()
	testutil.Must(t, testutil.Poll(time.Minute, func() error {
		if v.Run(t, "sql", primary, "SELECT COUNT(*) FROM vt_aureole.kv WHERE v LIKE '%logged until%'") == "0" {
			return errors.New("the backup watches no shard")
		}
		return nil
	}))
	v.Run(t, "freeze", primary)
	if len(backup) > 0 {
		t.Fatalf("the backup has ended before the fault: %v", <-backup)
	}
	v.AwaitFailover(t, "-80", primary)
	v.Run(t, "off", primary)
	testutil.Must(t, <-backup)
	stop.Store(true)

	restored := harness.Start(t, harness.Options{Standalone: true})
	restored.Kill()
	restored.SetData(filepath.Join(t.TempDir(), "restored"))
	testutil.MustGet(restored.CLI("restore", dir))(t)
	testutil.Must(t, restored.Start())
	from := targets[0]
	from.Endpoint = restored.Endpoint
	for i, count := range before {
		for n := range count {
			reply, err := from.Do(&wire.Request{Method: "GET", Path: path(i, n)})
			if err != nil || reply.Status != 200 {
				t.Fatalf("GET %s after the restore: %v %v", path(i, n), reply, err)
			}
		}
	}
}

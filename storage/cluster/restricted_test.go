package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer"
)

func TestRestrictedNodeChangesNeitherTheRosterNorTheLog(t *testing.T) {
	withCluster(t, kv.BinaryVersion, func(c *testCluster) {
		ctx, host := c.t.Context(), c.running["host"]
		self := describe("host")
		for _, self.Restricted = range []bool{true, false} { // the restriction is not lifted
			_, err := host.CallStorageNode(ctx, peer.Join, joinRequest{Node: self, Started: true}.encode())
			c.check("report a start", err)
		}
		time.Sleep(time.Second)

		for name, tc := range map[string]struct {
			write   func(*kv.Batch)
			refused bool
		}{
			"another row":           {func(b *kv.Batch) { b.Put([]byte("ec2.x"), nil) }, false},
			"a range of other rows": {func(b *kv.Batch) { b.DeleteRange([]byte("a"), []byte(RowPrefix)) }, false},
			"a row of the cluster":  {func(b *kv.Batch) { b.Put([]byte(RowPrefix+"x"), nil) }, true},
			"a range around them":   {func(b *kv.Batch) { b.DeleteRange([]byte("a"), []byte("z")) }, true},
		} {
			b := new(kv.Batch)
			tc.write(b)
			if _, err := host.store.Commit(ctx, kv.Control, b); (err != nil) != tc.refused {
				c.t.Errorf("writing %s returned %v, want refused = %t", name, err, tc.refused)
			}
		}
		if _, err := host.Call(ctx, "a", replicated.Method, nil); err == nil ||
			!strings.Contains(err.Error(), "may not call") {
			c.t.Errorf("a call of the replicated store returned %v, want a refusal", err)
		}
	})
}

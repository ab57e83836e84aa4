package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

func TestNodeStartsOnASlowNetworkWithALongElectionTimeout(t *testing.T) {
	var delay atomic.Int64
	delayOf := func() time.Duration { return time.Millisecond + time.Duration(delay.Load()) }
	withDelayedCluster(t, kv.BinaryVersion, delayOf, func(c *testCluster) {
		c.election = 5 * time.Second
		c.upgrade(kv.BinaryVersion, "a", "b", "c", "host")
		delay.Store(int64(400 * time.Millisecond))
		defer delay.Store(0)
		for _, id := range []string{"c", "host"} {
			c.stop(id)
			n, err := c.listen(id, kv.BinaryVersion, false)
			c.check("open "+id, err)
			ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
			defer cancel()
			c.check("start "+id, n.Resume(ctx, map[string]string{"a": "a"}))
		}
	})
}

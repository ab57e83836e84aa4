package repair_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobpool/remote"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// countedListings counts how often the device of another node is listed.
type countedListings struct {
	blobpool.Remote
	calls *atomic.Int64
}

func (d countedListings) EachOf(ctx context.Context, s blob.Slice, fn func(blob.Info) error) error {
	d.calls.Add(1)
	return d.Remote.EachOf(ctx, s, fn)
}

func (d countedListings) Digests(ctx context.Context, ringVersion uint64) (blob.Digests, error) {
	d.calls.Add(1)
	return d.Remote.Digests(ctx, ringVersion)
}

func TestPassDoesNotAskAnUnavailableNodeForEachPartition(t *testing.T) {
	for _, blobs := range []int{0, 20} {
		for _, state := range []string{"starting", "stopped"} {
			t.Run(fmt.Sprint(blobs, " blobs, ", state), func(t *testing.T) {
				var network peertest.Network
				near := testutil.MustGet(network.Node("n", time.Minute))(t)
				far := testutil.MustGet(network.Node("far", time.Minute))(t) // serves no devices
				t.Cleanup(func() { near.Close(); far.Close() })
				near.SetNodes(map[string]string{"far": "far"}, nil)
				if state == "stopped" {
					far.Close()
				}
				mc := newMachine(t, 3, 3)
				mc.fill(blobs)
				mc.change(func(b *ring.Builder) error { return b.SetNode(3, "far") })
				mc.stop()
				var calls atomic.Int64
				delete(mc.disks, "disk2")
				mc.cfg.Remote = func(d ring.Device) blobpool.Remote {
					if d.Node != "far" {
						return nil
					}
					return countedListings{remote.Open(near, "far", d.ID), &calls}
				}
				mc.start()
				res := testutil.MustGet(mc.rep.ReplicateOnce(mc.ctx))(t)
				if calls.Load() != 1 || res.Clean() || res.Short != int64(blobs) {
					t.Errorf("the pass has listed the device %d times, with the result %+v; "+
						"want once, a pass that is not clean, and %d blobs that lack a replica", calls.Load(), res, blobs)
				}
			})
		}
	}
}

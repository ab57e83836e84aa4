package compute_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The volumes of a lost host are marked for fencing as they move. An instance moves once any host has room for it.
func TestCephVolumesLeaveALostHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := openHosts(t, 1), t.Context()
		all := testutil.MustGet(c.Run(ctx, c.who, c.input(3, 3)))(t).Instances
		i, other := all[0], all[1]
		root, detached := c.volumes(t)[i.Disks[0].Volume].Volume, c.emptyVolume(t)
		c.write(t, func(b *kv.Batch) {
			for _, d := range []*records.Volume{root, detached} {
				d.Pool, d.Host = "ceph", i.Host
				b.Put(records.VolumeRow(d.Account, d.ID), records.Schema.Encode(d))
			}
		})
		if need := testutil.MustGet(c.services.Hosting.NeedFence(ctx, all...))(t); len(need) != 1 {
			t.Fatalf("%d instances need fencing, want only the one in Ceph", len(need))
		}
		c.observeAll(t, records.ObservedFenced, all[:1])
		testutil.Must(t, c.services.Hosting.RenewLease(ctx, i.Host, time.Second, true))
		time.Sleep(10 * time.Second)
		if now := c.volumes(t); now[root.ID].Host != i.Host || now[detached.ID].Host == i.Host ||
			now[detached.ID].Takeovers != 1 {
			t.Fatalf("the volumes are %+v and %+v, want only the second taken over", now[root.ID].Volume,
				now[detached.ID].Volume)
		}
		c.end(t, other)
		time.Sleep(10 * time.Second)
		moved := testutil.MustGet(c.Instance(ctx, i.Account, i.ID))(t)
		if d := c.volumes(t)[root.ID]; moved.Host != other.Host || d.Host != other.Host || d.Takeovers != 1 {
			t.Errorf("the instance is on %s with the volume %+v, want both on %s", moved.Host, d.Volume, other.Host)
		}
	})
}

package compute_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// emptyVolume returns a volume that its host has created.
func (c *cloud) emptyVolume(t *testing.T) *records.Volume {
	t.Helper()
	in := &compute.VolumeInput{Zone: "us-east-1a", Disk: compute.DiskRequest{SizeGiB: new(1)}}
	v := testutil.MustGet(c.CreateVolume(t.Context(), c.who, in))(t)
	testutil.Must(t, c.services.Hosting.VolumeCreated(t.Context(), v, ""))
	return v
}

// emptySnapshot returns a pending snapshot of the EBS direct APIs, with a timeout of ten minutes.
func (c *cloud) emptySnapshot(t *testing.T) *records.Snapshot {
	t.Helper()
	in := &snapshot.StartInput{SizeGiB: 1, Timeout: 10}
	return testutil.MustGet(c.services.Snapshots.StartSnapshot(t.Context(), c.who, in))(t)
}

func (c *cloud) snapshotState(t *testing.T, id string) string {
	t.Helper()
	synctest.Wait()
	return testutil.MustGet(c.services.Snapshots.Snapshot(t.Context(), c.who.AccountID, id))(t).State
}

// The clock stands still in this test, so a call that polled would never return.
func TestCreateSnapshotsReturnsWithTheCommitOfTheFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, nil), t.Context()
		v := c.emptyVolume(t)
		results := make(chan error, 2)
		for range 2 { // the second call has to wait for the first freeze before it can commit
			go func() {
				_, _, err := c.services.Snapshots.CreateSnapshots(ctx, iam.Principal{AccountID: v.Account},
					&snapshot.CreateInput{Volume: v.ID})
				results <- err
			}()
		}
		for frozen := range 3 {
			if frozen > 0 {
				testutil.Must(t,
					c.services.Hosting.VolumesFrozen(ctx, v.Host, v.Account, map[string]uint32{v.ID: uint32(frozen)},
						false))
			}
			synctest.Wait()
			if len(results) != frozen {
				t.Fatalf("after %d freezes, %d calls have returned, want %d", frozen, len(results), frozen)
			}
		}
		testutil.Must(t, <-results)
		testutil.Must(t, <-results)
	})
}

func TestSnapshotFailsIfTheHostDoesNotFreezeTheVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, 2, 1024, nil)
		v := c.emptyVolume(t)
		all, _, err := c.services.Snapshots.CreateSnapshots(t.Context(), iam.Principal{AccountID: v.Account},
			&snapshot.CreateInput{Volume: v.ID})
		if errs.KindOf(err) != errs.Unavailable {
			t.Fatalf("creating a snapshot without a host that responds returned %v, want the kind Unavailable", err)
		}
		if got := c.snapshotState(t, all[0].ID); got != records.SnapshotError {
			t.Errorf("the snapshot that was not frozen is %s, want %s", got, records.SnapshotError)
		}
	})
}

func TestSweepFailsASnapshotThatGetsNoBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, 2, 1024, nil)
		p := c.emptySnapshot(t)
		time.Sleep(10 * time.Minute)
		if got := c.snapshotState(t, p.ID); got != records.SnapshotPending {
			t.Fatalf("at the end of its timeout the snapshot is %s, want %s", got, records.SnapshotPending)
		}
		time.Sleep(3 * time.Minute)
		if got := c.snapshotState(t, p.ID); got != records.SnapshotError {
			t.Errorf("three minutes after its timeout the snapshot is %s, want %s", got, records.SnapshotError)
		}
	})
}

func TestCopyOfASnapshotIsMadeWithoutWaitingForATimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, nil), t.Context()
		p := c.emptySnapshot(t)
		testutil.Must(t, c.services.Snapshots.CompleteSnapshot(ctx, p.Account, p.ID, 0, nil))
		copied := testutil.MustGet(c.services.Snapshots.CopySnapshot(ctx, c.who, &snapshot.CopyInput{Source: p.ID}))(t)
		if got := c.snapshotState(t, copied.ID); got != records.SnapshotCompleted {
			t.Errorf("once the controllers are idle the copy is %s, want %s", got, records.SnapshotCompleted)
		}
	})
}

func TestSweepEmptiesTheRecycleBinAfterTheRetentionPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, nil), t.Context()
		bin, v := c.services.RecycleBin, c.emptyVolume(t)
		testutil.Must(t, bin.CreateRule(ctx, v.Account, &records.Rule{Kind: string(ids.Volume), Days: 1}))
		testutil.Must(t, c.DeleteVolume(ctx, v.Account, v.ID))
		deleted := time.Now()
		for _, step := range []struct {
			sleep time.Duration
			want  int
		}{{24*time.Hour - time.Minute, 1}, {3 * time.Minute, 0}} {
			time.Sleep(step.sleep)
			synctest.Wait()
			if got := len(testutil.MustGet(bin.List(ctx, v.Account, ids.Volume))(t)); got != step.want {
				t.Fatalf("%v after the deletion the Recycle Bin has %d volumes, want %d", time.Since(deleted),
					got, step.want)
			}
		}
	})
}

func TestHostThatRenewsItsLeaseIsLostOnlyAfterItStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 20 * time.Second
		c, ctx := openHosts(t, 1), t.Context()
		hosts := c.services.Hosting
		state := func() string {
			synctest.Wait()
			return testutil.MustGet(hosts.Host(ctx, host))(t).State
		}
		for range 5 {
			testutil.Must(t, hosts.RenewLease(ctx, host, length, true))
			time.Sleep(length + length/4 - time.Millisecond)
			if state() != records.HostUp {
				t.Fatalf("within the lease and a quarter the host is %s, want %s", state(), records.HostUp)
			}
		}
		time.Sleep(2 * time.Second)
		if state() != records.HostLost {
			t.Errorf("after the lease and a quarter the host is %s, want %s", state(), records.HostLost)
		}
	})
}

package compute_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The Recycle Bin keeps the data of a deleted resource for the longest retention period among its rules, and no longer.
func TestRecycleBinKeepsDataForTheLongestRetention(t *testing.T) {
	c, ctx := open(t, 1000, 1<<20, nil), t.Context()
	account := c.who.AccountID
	check := func(all ...error) {
		t.Helper()
		testutil.Must(t, errors.Join(all...))
	}
	for _, r := range []records.Rule{{Kind: "vol", Days: 1}, {Kind: "ami", Days: 2}, {Kind: "snap", Days: 1},
		{Kind: "snap", Days: 3}} {
		check(c.services.RecycleBin.CreateRule(ctx, account, &r))
	}
	res, err := c.Run(ctx, c.who, c.input(1, 1))
	check(err)
	c.end(t, res.Instances[0])
	p, err := c.services.Snapshots.StartSnapshot(ctx, c.who, &snapshot.StartInput{SizeGiB: 1, Timeout: 10})
	check(err)
	data := bytes.Repeat([]byte{7}, chunk.Size)
	sum := sha256.Sum256(data)
	check(c.services.Snapshots.PutBlock(ctx, c.who, p.ID, chunk.Block{Data: data}, sum[:], 0),
		c.services.Snapshots.CompleteSnapshot(ctx, account, p.ID, 1, nil),
		c.services.Snapshots.DeleteSnapshot(ctx, account, p.ID), c.services.Images.Deregister(ctx, account, c.image))
	for days, want := range []struct{ volumes, objects int }{{1, 2}, {0, 2}, {0, 1}, {0, 0}} {
		check(c.services.RecycleBin.DeleteExpired(ctx, time.Now().Add(time.Duration(days*24+1)*time.Hour)),
			c.services.Hosting.VolumeDeleted(ctx, host, res.Instances[0].Disks[0].Volume), c.sweep(ctx))
		if volumes, err := c.services.Hosting.VolumesOn(ctx, host); err != nil || len(volumes) != want.volumes ||
			c.objects.len() != want.objects {
			t.Errorf("after %d days there are %d volumes and %d objects, want %+v: %v", days, len(volumes),
				c.objects.len(), want, err)
		}
	}
}

func TestNoProtectionEndsByAClockInDoubt(t *testing.T) {
	c, ctx := open(t, 1000, 1<<20, nil), t.Context()
	s, account := c.services, c.who.AccountID
	p := testutil.MustGet(s.Snapshots.StartSnapshot(ctx, c.who, &snapshot.StartInput{SizeGiB: 1, Timeout: 10}))(t)
	testutil.Must(t, s.Snapshots.CompleteSnapshot(ctx, account, p.ID, 0, nil))
	lock := records.Lock{Mode: records.ComplianceMode, Days: 2, CoolOff: 1}
	testutil.MustGet(s.Snapshots.LockSnapshot(ctx, account, p.ID, lock, false))(t)
	testutil.MustGet(s.Images.SetProtection(ctx, account, c.image, records.ProtectedWithCooldown))(t)
	testutil.MustGet(s.Images.SetProtection(ctx, account, c.image, ""))(t)
	rule := &records.Rule{Kind: "vol", Days: 1, UnlockDays: 7}
	testutil.Must(t, rule.Unlock(c.clock.Time()))
	testutil.Must(t, s.RecycleBin.CreateRule(ctx, account, rule))

	c.clock.Ahead.Store(int64(400 * 24 * time.Hour))
	for _, doubt := range []bool{true, false} {
		c.clock.Untrusted.Store(doubt)
		for what, err := range map[string]error{
			"UnlockSnapshot": s.Snapshots.UnlockSnapshot(ctx, account, p.ID),
			"DeleteSnapshot": s.Snapshots.DeleteSnapshot(ctx, account, p.ID),
			"Deregister":     s.Images.Deregister(ctx, account, c.image),
			"DeleteRule":     s.RecycleBin.DeleteRule(ctx, account, rule.ID),
		} {
			if (err != nil) != doubt {
				t.Errorf("%s returned %v with doubt = %v, want a refusal only in doubt", what, err, doubt)
			}
		}
	}
}

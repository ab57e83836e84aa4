package compute_test

import (
	"context"
	"crypto/sha256"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (c *cloud) otherAccount(t *testing.T) iam.Principal {
	_, key, err := c.people.CreateUser(t.Context(), "bob", iam.CreateUserOptions{})
	testutil.Must(t, err)
	return testutil.MustGet(c.people.Secret(t.Context(), key.ID))(t).Principal
}

// importDisk imports an image. It must be called in a synctest bubble.
func (c *cloud) importDisk(t *testing.T, who iam.Principal) *records.Image {
	ctx := t.Context()
	testutil.Must(t, c.objects.Put(ctx, "in/disk", strings.NewReader("content"), 7))
	task := testutil.MustGet(c.services.Images.Import(ctx, who, image.ImportInput{Location: "in/disk"}))(t)
	synctest.Wait()
	return testutil.MustGet(c.services.Images.Image(ctx, who.AccountID, task.Image))(t)
}

func (c *cloud) startChild(ctx context.Context, who iam.Principal, parent string) error {
	_, err := c.services.Snapshots.StartSnapshot(ctx, who,
		&snapshot.StartInput{SizeGiB: 1, Timeout: 10, Parent: parent})
	return err
}

func TestStartSnapshotCountsAsACopyOnlyIfItMovesData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, quota.Limits{quota.SnapshotCopies: 0}), t.Context()
		snapshots, p, bob := c.services.Snapshots, c.emptySnapshot(t), c.otherAccount(t)
		testutil.Must(t, snapshots.CompleteSnapshot(ctx, p.Account, p.ID, 0, nil))
		withBob := snapshot.Sharing{Share: []string{bob.AccountID}}
		testutil.Must(t, snapshots.ShareSnapshot(ctx, p.Account, p.ID, withBob))
		testutil.Must(t, c.startChild(ctx, c.who, p.ID))
		wantRefusal(t, "a child of another account's snapshot", c.startChild(ctx, bob, p.ID), records.ResourceLimit)
		wantRefusal(t, "a child of an imported disk", c.startChild(ctx, c.who, c.importDisk(t, c.who).Snapshot),
			records.ResourceLimit)
	})
}

func TestStartSnapshotCopiesInTheTurnOfItsAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, 2, 1024, nil)
		bob := c.otherAccount(t)
		parents := map[string]string{}
		for _, who := range []iam.Principal{c.who, bob} {
			parents[who.AccountID] = c.importDisk(t, who).Snapshot
		}
		c.objects.stallSystemObjects()
		calls, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		for _, who := range []iam.Principal{c.who, c.who, c.who, bob} {
			go c.startChild(calls, who, parents[who.AccountID])
			synctest.Wait()
		}
		if got := c.objects.stalls.Load(); got != 2 {
			t.Errorf("three calls of one account and one of another run %d copies at once, want 2", got)
		}
		c.wantUsage(t, "three calls", quota.Limits{quota.SnapshotCopies: 3})
		hangUp()
		time.Sleep(time.Second)
		c.wantUsage(t, "the end of the calls", quota.Limits{quota.SnapshotCopies: 0})
	})
}

// Freeing chunks reads the snapshots of all accounts, so only the paced job may do it.
func TestUploadOfADeletedSnapshotLeavesItsChunksToTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, nil), t.Context()
		snapshots, chunks, p := c.services.Snapshots, c.services.Chunks, c.emptySnapshot(t)
		testutil.Must(t, snapshots.DeleteSnapshot(ctx, p.Account, p.ID))
		time.Sleep(time.Second)
		// An upload has not noticed the deletion.
		testutil.Must(t, chunks.Create(ctx, p.ID, ""))
		before := c.objects.len()
		testutil.Must(t, chunks.Write(ctx, p.ID, chunk.Plain(p.Account), chunk.Block{Data: block(0)}))
		testutil.Must(t, snapshots.FinishUpload(context.WithValue(ctx, mayNotDelete{}, true), p.ID, nil))
		time.Sleep(time.Second)
		if c.objects.len() != before {
			t.Errorf("a second after the upload has ended, %d chunks are left, want none", c.objects.len()-before)
		}
	})
}

func TestRetryOfAnUnfinishedStartSnapshotStartsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 1024, quota.Limits{quota.Snapshots: 2}), t.Context()
		snapshots, parent, bob := c.services.Snapshots, c.emptySnapshot(t), c.otherAccount(t)
		sum := sha256.Sum256(block(0))
		testutil.Must(t, snapshots.PutBlock(ctx, c.who, parent.ID, chunk.Block{Data: block(0)}, sum[:], 0))
		testutil.Must(t, snapshots.CompleteSnapshot(ctx, parent.Account, parent.ID, 1, nil))
		withBob := snapshot.Sharing{Share: []string{bob.AccountID}}
		testutil.Must(t, snapshots.ShareSnapshot(ctx, parent.Account, parent.ID, withBob))
		in := &snapshot.StartInput{
			SizeGiB: parent.SizeGiB, Timeout: 10, Parent: parent.ID,
			Token: idempotency.Token{Account: bob.AccountID, Action: "StartSnapshot", Token: "t", Time: time.Now()},
		}
		c.objects.stallSystemObjects()
		first, hangUp := context.WithCancel(ctx)
		go snapshots.StartSnapshot(first, bob, in)
		synctest.Wait()
		if c.objects.stalls.Load() != 1 {
			t.Fatal("the first request has not stalled")
		}
		clear(c.objects.stalled)
		time.AfterFunc(time.Second, hangUp)

		retried := testutil.MustGet(snapshots.StartSnapshot(ctx, bob, in))(t)
		if again := testutil.MustGet(snapshots.StartSnapshot(ctx, bob, in))(t); again.ID != retried.ID {
			t.Errorf("one token has returned %s and %s", retried.ID, again.ID)
		}
		testutil.Must(t, snapshots.CompleteSnapshot(ctx, bob.AccountID, retried.ID, 0, nil))
		if got := testutil.MustGet(snapshots.GetBlock(ctx, bob, retried.ID, 0))(t); sha256.Sum256(got) != sum {
			t.Error("the snapshot lacks its parent's block")
		}
		testutil.Must(t, c.startChild(ctx, bob, "")) // the first request's snapshot would exhaust the quota
	})
}

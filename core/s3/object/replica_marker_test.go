package object_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// twoWayPair returns two worlds that replicate the bucket src to each other, with delete markers.
func twoWayPair(t *testing.T) (a, b *world) {
	toA := new(directPeer)
	b = newWorld(t, func(c *object.Config) { c.Peer, c.Workers = toA, true })
	a = newWorld(t, func(c *object.Config) { c.Peer, c.Workers = directPeer{b}, true })
	toA.to = a
	a.versioned("src")
	b.versioned("src")
	a.replicateMarkers(true)
	b.replicateMarkers(true)
	return a, b
}

func (w *world) replicateMarkers(on bool) {
	w.replicate(bucketconfig.ReplicationRule{Bucket: "arn:aws:s3:::src", Markers: &on})
}

// deleteAndSettle deletes the key k or one of its versions, and lets the outbox do its work.
func (w *world) deleteAndSettle(version string) string {
	res := testutil.MustGet(w.Delete(ctx, alice, &object.DeleteInput{Bucket: "src", Key: "k", VersionID: version}))(w.t)
	time.Sleep(20 * time.Second)
	return res.VersionID
}

func TestRemovingADeleteMarkerRestoresTheObjectInBothRegions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := twoWayPair(t)
		version := a.put("src", "k", []byte("data")).VersionID
		for _, restorer := range []*world{a, b} {
			older, newer := a.deleteAndSettle(""), a.deleteAndSettle("")
			wantList(t, b.versionsOf("src"), "k marker latest", "k marker", "k")
			restorer.deleteAndSettle(older)
			restorer.deleteAndSettle(newer)
			wantList(t, a.versionsOf("src"), "k latest")
			wantList(t, b.versionsOf("src"), "k latest")
		}

		// Purging a key neither deletes the replica nor makes it reappear.
		marker := a.deleteAndSettle("")
		a.deleteAndSettle(version)
		a.deleteAndSettle(marker)
		wantList(t, b.versionsOf("src"), "k marker latest", "k")
	})
}

func TestPeerCannotRemoveAnObjectVersionAsAMarker(t *testing.T) {
	_, w := pairedWorlds(t)
	o := &replication.Offer{Step: replication.StepRemoveMarker, Bucket: "src", Key: "k"}
	o.Record.ID, _ = rows.ParseVersionID(w.put("src", "k", nil).VersionID)
	for range 2 {
		if _, err := (directPeer{w}).Send(ctx, alice.AccountID, o, nil); err == nil {
			t.Errorf("the removal of an object version with the flags %v succeeded, want an error", o.Record.Flags)
		}
		o.Record.Flags = rows.FlagMarker
	}
	wantList(t, w.versionsOf("src"), "k latest")
}

func TestSyncHidesACurrentObjectOnlyWhenAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := twoWayPair(t)
		a.put("src", "k", []byte("data"))
		marker := a.deleteAndSettle("")
		a.replicateMarkers(false)
		a.deleteAndSettle(marker)
		a.replicateMarkers(true)

		a.syncAll(true, "map[conflict:1]")
		b.syncAll(true, "map[conflict:1 equal:1]")
		wantList(t, a.versionsOf("src"), "k latest")

		bucket := testutil.MustGet(b.Replication.Bucket(ctx, "", "src"))(t)
		options := replication.SyncOptions{Send: true, DeleteMarkers: true}
		testutil.MustGet(b.Replication.Sync(ctx, bucket, replication.Position{}, options))(t)
		time.Sleep(20 * time.Second)
		wantList(t, a.versionsOf("src"), "k marker latest", "k")
		a.syncAll(false, "map[equal:2]")
	})
}

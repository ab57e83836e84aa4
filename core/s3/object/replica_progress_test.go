package object_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// comparingPeer is a directPeer with which the worlds report recovery points and compare their buckets.
type comparingPeer struct{ directPeer }

func (comparingPeer) SharedAccounts() []string { return []string{alice.AccountID} }

// aheadStore has a wall clock that a test can set 30 days ahead.
type aheadStore struct {
	kv.Store
	ahead, unnoticed atomic.Bool
}

func (s *aheadStore) Time() kv.Time {
	now, wrong := time.Now(), time.Now().AddDate(0, 0, 30)
	switch {
	case s.unnoticed.Load():
		return kv.TrustedTime(wrong)
	case s.ahead.Load():
		return kv.Time{Untrusted: errors.New("has jumped"), Steady: now, Latest: wrong}
	}
	return kv.TrustedTime(now)
}

func comparingWorlds(t *testing.T) (a, b *world, clock *aheadStore) {
	b, clock = newWorld(t, func(c *object.Config) { c.Peer = comparingPeer{} }), new(aheadStore)
	a = newWorld(t, func(c *object.Config) {
		clock.Store, c.Store, c.Peer, c.Workers = c.Store, clock, comparingPeer{directPeer{b}}, true
	})
	a.versioned("src")
	b.versioned("src")
	a.replicateMarkers(true)
	time.Sleep(time.Minute)
	return a, b, clock
}

func (w *world) recoveryStatus() replication.BucketStatus {
	return testutil.MustGet(w.Replication.RecoveryPoints(ctx))(w.t)[0]
}

func TestClockJumpDoesNotStopTheReplicationOfAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, clock := comparingWorlds(t)
		clock.ahead.Store(true)
		a.put("src", "k", []byte("first"))
		clock.ahead.Store(false)
		a.put("src", "k", []byte("second"))
		time.Sleep(time.Minute)
		wantList(t, b.versionsOf("src"), "k latest", "k")
		if modified := a.wantBody("src", "k", "", []byte("second")).Info.LastModified; modified.After(time.Now()) {
			t.Errorf("a write with the corrected clock is dated %v", modified)
		}
	})
}

func TestVersionFromTheFutureStopsTheRecoveryPointButNotSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, clock := comparingWorlds(t)
		time.Sleep(time.Second) // between two reports
		clock.unnoticed.Store(true)
		a.put("src", "future", nil)
		clock.unnoticed.Store(false)
		written := time.Now()
		a.put("src", "k", nil)
		time.Sleep(time.Minute)
		a.syncAll(false, "map[equal:1 refused:1]")
		if point := b.recoveryStatus().RecoveryPoint; point.After(written) {
			t.Errorf("the recovery point is %v, although a write of %v waits", point, written)
		}
	})
}

package object_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// directPeer is a link to another world, in which every account is shared and guarded.
type directPeer struct{ to *world }

func (directPeer) PeerOf(context.Context, string) (string, error) { return "far", nil }

func (directPeer) Guarded(context.Context, string) (bool, error) { return true, nil }

func (directPeer) SharedAccounts() []string { return nil } // so that no comparison runs by itself

func (directPeer) History() replication.History { return replication.History{} }

func (p directPeer) Send(
	ctx context.Context, account string, o *replication.Offer, body io.Reader,
) (*replication.Receipt, error) {
	var received replication.Offer
	wire, err := json.Marshal(o)
	if err = errors.Join(err, json.Unmarshal(wire, &received)); err != nil {
		return nil, err
	}
	return p.to.Replication.Receive(ctx, account, &received, body)
}

// pairedWorlds returns two worlds with the bucket src, which has Object Lock.
func pairedWorlds(t *testing.T) (a, b *world) {
	b = newWorld(t, func(c *object.Config) { c.Peer, c.BlobSize = directPeer{}, 16<<10 })
	a = newWorld(t, func(c *object.Config) { c.Peer, c.Workers = directPeer{b}, true })
	for _, w := range []*world{a, b} {
		w.versioned("src")
		testutil.Must(t, w.Configs.PutLockConfig(ctx, alice, "src", object.LockConfig{Enabled: true}))
	}
	return a, b
}

// syncAll runs Sync over the bucket src, and lets the outbox do its work.
func (w *world) syncAll(send bool, want string) {
	w.t.Helper()
	b, states := testutil.MustGet(w.Replication.Bucket(ctx, "", "src"))(w.t), map[replication.State]int64{}
	for from := new(replication.Position); from != nil; {
		page := testutil.MustGet(w.Replication.Sync(ctx, b, *from, replication.SyncOptions{Send: send}))(w.t)
		for state, n := range page.States {
			states[state] += n
		}
		from = page.Next
	}
	if got := fmt.Sprint(states); got != want {
		w.t.Errorf("Sync found %s, want %s", got, want)
	}
	time.Sleep(20 * time.Second)
}

func TestHostilePeerCannotHarmALockedVersion(t *testing.T) {
	_, w := pairedWorlds(t)
	w.versioned("unlocked")
	testutil.MustGet(w.Buckets.CreateBucket(ctx, bob, object.CreateBucketInput{Name: "bobs"}))(t)
	testutil.Must(t, w.Configs.SetVersioning(ctx, bob, "bobs", object.VersioningEnabled, object.MFADeleteUnset))
	foreign := testutil.MustGet(w.keys.CreateKey(ctx, kms.NewKey{Account: bob.AccountID, Shared: true}))(t)
	text, now := body(1, 20<<10), time.Now()
	locked, until := rows.NewVersionID(now, rows.VersionID{}), now.Add(time.Hour).UnixMilli()
	public := rows.NewVersionID(now, locked) // as after a migration
	const useKMS = uint8(object.EncryptKMS)
	type offer = replication.Offer
	send := func(id rows.VersionID, change func(*offer, *rows.Detail)) error {
		o := &offer{Step: replication.StepPut, Source: "src", Bucket: "src", Key: "k"}
		o.Record.Version = rows.Version{ID: id, Size: int64(len(text)), MD5: md5.Sum(text), Detail: rows.Detail{
			LockMode: uint8(object.LockCompliance), LockUntil: until, Hold: uint8(object.HoldOn),
		}}
		change(o, &o.Record.Detail)
		payload := text
		if o.Step == replication.StepAnnotate {
			payload = []byte("forged")
		}
		_, err := directPeer{w}.Send(ctx, alice.AccountID, o, bytes.NewReader(payload))
		return err
	}
	testutil.Must(t, send(locked,
		func(o *offer, _ *rows.Detail) { o.Record.Import = &rows.Import{ID: public.String()} }))
	w.annotate("src", "k", "", "note", "true")
	before, blobs := w.wantBody("src", "k", public.String(), text), w.countBlobs()
	wantUnharmed := func(attack string) {
		t.Helper()
		if got := w.wantBody("src", "k", public.String(), text); !reflect.DeepEqual(got.Info, before.Info) {
			t.Errorf("after %s the version is %+v, want %+v", attack, got.Info, before.Info)
		}
		r := testutil.MustGet(w.Retention(ctx, alice, "src", "k", ""))(t)
		if hold, err := w.LegalHold(ctx, alice, "src", "k", ""); hold != object.HoldOn ||
			r.Mode != object.LockCompliance || r.Until.UnixMilli() != until {
			t.Errorf("after %s the lock is %v, %v, %v", attack, r, hold, err)
		}
		wantList(t, w.versionsOf("src"), "k latest")
		w.wantAnnotations("src", "k", "", map[string]string{"note": "true"})
	}
	for attack, change := range map[string]func(*offer, *rows.Detail){ // refused or ignored
		"another body":     func(o *offer, _ *rows.Detail) { o.Record.MD5[0]++ },
		"a marker":         func(o *offer, _ *rows.Detail) { o.Record.Flags, o.Record.Size = rows.FlagMarker, 0 },
		"an archive class": func(o *offer, _ *rows.Detail) { o.Record.Class, _ = storageclass.Parse("GLACIER") },
		"another key":      func(o *offer, d *rows.Detail) { d.Enc, o.KMSKey = useKMS, foreign.ARN },
		"other headers":    func(_ *offer, d *rows.Detail) { d.ContentEncoding = "gzip" },
		"an earlier date":  func(_ *offer, d *rows.Detail) { d.LockUntil -= 1000 },
		"governance":       func(_ *offer, d *rows.Detail) { d.LockMode = uint8(object.LockGovernance) },
		"no lock":          func(_ *offer, d *rows.Detail) { *d = rows.Detail{HoldChanged: now.UnixNano()} },
		"a lifted hold":    func(_ *offer, d *rows.Detail) { d.Hold, d.HoldChanged = uint8(object.HoldOff), 1 },
		"an unknown hold":  func(_ *offer, d *rows.Detail) { d.Hold, d.HoldChanged = 9, 1 },
		"an unknown mode":  func(_ *offer, d *rows.Detail) { d.LockMode = 9 },
		"an endless date":  func(_ *offer, d *rows.Detail) { d.LockUntil = math.MaxInt64 },
		"a removal":        func(o *offer, _ *rows.Detail) { o.Step = replication.StepRemoveMarker },
		"a removal as a marker": func(o *offer, _ *rows.Detail) {
			o.Step, o.Record.Version = replication.StepRemoveMarker, rows.Version{ID: locked, Flags: rows.FlagMarker}
		},
		"an annotation": func(o *offer, _ *rows.Detail) {
			o.Step, o.Annotation = replication.StepAnnotate, replication.Annotation{Name: "note", Size: 6}
		},
	} {
		_ = send(locked, change)
		wantUnharmed(attack)
	}
	for attack, change := range map[string]func(*offer, *rows.Detail){ // new versions, which must be refused
		"its public ID":      func(o *offer, _ *rows.Detail) { o.Record.ID = public },
		"its alias":          func(o *offer, _ *rows.Detail) { o.Record.Import = &rows.Import{ID: public.String()} },
		"its ID as an alias": func(o *offer, _ *rows.Detail) { o.Record.Import = &rows.Import{ID: locked.String()} },
		"the last ID":        func(o *offer, _ *rows.Detail) { o.Record.ID[0] = 0xFF },
		"a future ID":        func(o *offer, _ *rows.Detail) { o.Record.ID[0] = 0x7F },
		"a future change":    func(_ *offer, d *rows.Detail) { d.TagsChanged = math.MaxInt64 },
		"a foreign bucket":   func(o *offer, d *rows.Detail) { o.Bucket, *d = "bobs", rows.Detail{} },
		"a foreign key":      func(o *offer, d *rows.Detail) { d.Enc, o.KMSKey = useKMS, foreign.ARN },
		"no Object Lock":     func(o *offer, _ *rows.Detail) { o.Bucket = "unlocked" },
		"SSE-C":              func(_ *offer, d *rows.Detail) { d.Enc = uint8(object.EncryptCustomer) },
		"a wrong MD5":        func(o *offer, _ *rows.Detail) { o.Record.MD5[0]++ },
		"a short body":       func(o *offer, _ *rows.Detail) { o.Record.Size++ },
		"a split header":     func(_ *offer, d *rows.Detail) { d.ContentType = "a\r\nb: c" },
		"a broken ACL":       func(_ *offer, d *rows.Detail) { d.ACL = []byte{9} },
		"an unknown class":   func(o *offer, _ *rows.Detail) { o.Record.Class = 200 },
		"an unknown step":    func(o *offer, _ *rows.Detail) { o.Step = "delete" },
		"missing parts":      func(o *offer, _ *rows.Detail) { o.Record.Flags, o.Record.Parts = rows.FlagMultipart, 2 },
		"an unknown checksum": func(o *offer, _ *rows.Detail) {
			o.Record.Flags, o.Record.Parts = rows.FlagMultipart, 1
			o.Parts = []replication.Part{{Number: 1, Size: o.Record.Size, Sums: []checksum.Value{{Algorithm: 99}}}}
		},
		"a role without the right": func(*offer, *rows.Detail) { w.rules.set("s3:ReplicateObject") },
	} {
		if send(rows.NewVersionID(now, public), change) == nil {
			t.Errorf("a version with %s was accepted", attack)
		}
		w.rules.set()
		wantUnharmed(attack)
	}
	if left := w.collect(time.Hour); left != blobs {
		t.Errorf("%d blobs are left, want %d", left, blobs)
	}
	wantUnharmed("the collection")
}

func TestStricterRetentionWinsInEitherOrder(t *testing.T) {
	_, w := pairedWorlds(t)
	now := time.Now().Truncate(time.Second).UTC()
	r := func(mode object.LockMode, hours time.Duration) object.Retention {
		return object.Retention{Mode: mode, Until: now.Add(hours * time.Hour)}
	}
	const governance, compliance = object.LockGovernance, object.LockCompliance
	for _, c := range [][3]object.Retention{
		{r(governance, 1), r(governance, 2), r(governance, 2)},
		{r(compliance, 1), r(governance, 2), r(compliance, 2)},
		{r(compliance, -1), r(governance, 2), r(governance, 2)},
	} {
		for _, order := range [][]object.Retention{{c[0], c[1]}, {c[1], c[0]}} {
			o := &replication.Offer{Step: replication.StepPut, Bucket: "src", Key: "k"}
			o.Record.ID, o.Record.MD5 = rows.NewVersionID(now, rows.VersionID{}), md5.Sum(nil)
			for _, next := range order {
				o.Record.Detail = rows.Detail{LockMode: uint8(next.Mode), LockUntil: next.Until.UnixMilli()}
				testutil.MustGet(directPeer{w}.Send(ctx, alice.AccountID, o, nil))(t)
			}
			if got, err := w.Retention(ctx, alice, "src", "k", o.Record.ID.String()); got != c[2] {
				t.Errorf("after %v the retention is %v, %v, want %v", order, got, err, c[2])
			}
		}
	}
}

func TestReplicaThatIsSentAgainOutlivesTheCollectionOfItsDeletedCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pairedWorlds(t)
		text := body(1, 100<<10) // has a manifest in b
		version := a.put("src", "k", text).VersionID
		a.annotate("src", "k", "", "note", "text")
		a.replicate(bucketconfig.ReplicationRule{Bucket: "arn:aws:s3:::src"})
		a.syncAll(true, "map[missing:1]")
		testutil.MustGet(b.Delete(ctx, alice, &object.DeleteInput{Bucket: "src", Key: "k", VersionID: version}))(t)
		a.syncAll(true, "map[missing:1]")
		b.collect(time.Hour)
		a.status("k", object.ReplicationCompleted)
		b.collect(time.Hour)
		time.Sleep(time.Second)
		b.wantBody("src", "k", version, text)
		b.wantAnnotations("src", "k", version, map[string]string{"note": "text"})
	})
}

func TestSyncCountsEachVersionOnceAcrossPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := pairedWorlds(t)
		for i := range 400 {
			a.put("src", fmt.Sprint(max(i, 300)), nil)
		}
		rules := []bucketconfig.ReplicationRule{{Bucket: "arn:aws:s3:::src"}}
		for i := range 31 { // many destinations make the pages small
			a.versioned(fmt.Sprint("other", i))
			rules = append(rules, bucketconfig.ReplicationRule{
				Bucket: fmt.Sprint("arn:aws:s3:::other", i), Filter: &bucketconfig.Filter{Prefix: ptr("none")},
			})
		}
		a.replicate(rules...)
		a.syncAll(true, "map[missing:400]")
		a.syncAll(false, "map[equal:400]")
	})
}

func TestSyncForgetsFailuresThatNoRuleSelects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := replicationWorld(t)
		f.set(replication.ErrRefused)
		w.replicate(bucketconfig.ReplicationRule{Bucket: "arn:aws:s3:::away"})
		w.put("src", "k", nil)
		testutil.MustGet(w.PutTagging(ctx, alice, "src", "k", "", nil))(t)
		time.Sleep(time.Second)
		wantFailed := func(n int64) {
			t.Helper()
			testutil.MustGet(w.Replication.Samples(ctx))(t)
			if got := w.Background(); got.Replication.Failed != n || got.GivenUp != 2 {
				t.Errorf("the metrics are %+v, want %d failed versions after 2 refusals", got, n)
			}
		}
		wantFailed(1)
		w.replicate(
			bucketconfig.ReplicationRule{Bucket: "arn:aws:s3:::away", Filter: &bucketconfig.Filter{Prefix: ptr("x")}})
		w.syncAll(true, "map[]")
		wantFailed(0)
		w.status("k", object.ReplicationNone)
	})
}

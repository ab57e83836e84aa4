package object_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// publisher is a Publisher that stores all messages.
type publisher struct {
	mu       sync.Mutex
	down     bool
	messages []string // ARN and event
	order    []string // messages that have a sequencer, with the sequencer
}

const hookARN = "arn:aureole:webhook:::hook"

func (p *publisher) Find(_ context.Context, _, arn string) error {
	if arn != hookARN && arn != hookARN+"2" {
		return errs.New(errs.NotFound, "", "no %s", arn)
	}
	return nil
}

var errDown = errors.New("the receiver is down")

func (p *publisher) Publish(_ context.Context, _ notify.Source, arn string, message []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.down {
		return errDown
	}
	var m struct {
		Event   string
		Records []struct {
			EventName string
			S3        struct {
				ConfigurationID string
				Object          struct {
					Key, VersionID, ETag, Sequencer string
					Size                            *int64
				}
			}
		}
	}
	if err := json.Unmarshal(message, &m); err != nil {
		return err
	}
	if m.Event != "" {
		p.messages = append(p.messages, arn[len(hookARN):]+m.Event)
		return nil
	}
	r := m.Records[0]
	s := r.S3.ConfigurationID + " " + r.EventName + " " + r.S3.Object.Key
	if r.S3.Object.Size != nil {
		s += fmt.Sprint(" ", *r.S3.Object.Size)
	}
	if r.S3.Object.VersionID != "" {
		s += " version"
	}
	p.messages = append(p.messages, s)
	if r.S3.Object.Sequencer != "" {
		p.order = append(p.order, s+" "+r.S3.Object.Sequencer)
	}
	return nil
}

func (p *publisher) setDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

// wait returns the messages as soon as there are n.
func (p *publisher) wait(t *testing.T, n int) []string {
	t.Helper()
	for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		p.mu.Lock()
		got := append([]string(nil), p.messages...)
		p.mu.Unlock()
		if len(got) >= n {
			return got
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out with %d messages, want %d: %q", len(got), n, got)
		}
	}
}

func notifyWorld(t *testing.T) (*world, *publisher) {
	p := &publisher{}
	return newWorld(t, func(c *object.Config) { c.Publisher, c.Workers, c.LifecycleDay = p, true, time.Hour }), p
}

func target(id string, events ...string) bucketconfig.NotificationTarget {
	return bucketconfig.NotificationTarget{ID: id, Kind: bucketconfig.NotifyQueue, ARN: hookARN, Events: events}
}

func TestEventsAreSentToMatchingTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p := notifyWorld(t)
		_, err := w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{Name: "bkt", ObjectLock: true})
		testutil.Must(t, err)
		all := target("all", "s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:ObjectTagging:*", "s3:ObjectRestore:*",
			"s3:ObjectRetention:Put")
		all.Suffix = ptr("k")
		logs := target("logs", "s3:ObjectCreated:Put")
		logs.ARN, logs.Prefix, logs.Suffix = hookARN+"2", ptr("logs/"), ptr(".txt")
		testutil.Must(t, w.Configs.PutNotifications(ctx, alice, "bkt",
			&bucketconfig.Notifications{Targets: []bucketconfig.NotificationTarget{all, logs}}, false))
		wantList(t, p.wait(t, 2), "s3:TestEvent", "2s3:TestEvent")

		w.put("bkt", "a b&k", []byte("12345"))
		w.put("bkt", "logs/x.txt", nil)
		w.put("bkt", "logs/x.csv", nil)
		testutil.MustGet(w.PutTagging(ctx, alice, "bkt", "a b&k", "", []tagging.Tag{{Key: "a", Value: "b"}}))(t)
		testutil.MustGet(w.DeleteTagging(ctx, alice, "bkt", "a b&k", ""))(t)
		testutil.Must(t, w.PutRetention(ctx, alice, &object.RetentionInput{
			Bucket: "bkt", Key: "a b&k", Retention: object.Retention{
				Mode: object.LockGovernance, Until: time.Now().Add(time.Hour),
			},
		}))
		_, err = w.Copy(ctx, alice, &object.CopyInput{SrcBucket: "bkt", SrcKey: "a b&k", Bucket: "bkt", Key: "copy.k"})
		testutil.Must(t, err)
		u, err := w.Uploads.CreateUpload(ctx, alice, &object.CreateUploadInput{Bucket: "bkt", Key: "mp.k"})
		testutil.Must(t, err)
		part := testutil.MustGet(w.Uploads.UploadPart(ctx, alice, &object.PartInput{
			Bucket: "bkt", Key: "mp.k", UploadID: u.UploadID, PartNumber: 1, Body: bytes.NewReader([]byte("123")),
			Size: 3,
		}))(t)
		_, err = w.Uploads.CompleteUpload(ctx, alice, &object.CompleteInput{
			Bucket: "bkt", Key: "mp.k", UploadID: u.UploadID,
			Parts: []object.CompletePart{{Number: 1, ETag: part.ETag}},
		})
		testutil.Must(t, err)
		del := testutil.MustGet(w.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt", Key: "mp.k"}))(t)
		_, err = w.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt", Key: "mp.k", VersionID: del.VersionID})
		testutil.Must(t, err)
		_, err = w.Put(ctx, alice, &object.PutInput{
			Bucket: "bkt", Key: "cold.k", Body: bytes.NewReader(nil), StorageClass: "GLACIER",
		})
		testutil.Must(t, err)
		_, err = w.RestoreObject(ctx, alice, &object.RestoreInput{Bucket: "bkt", Key: "cold.k", Days: 1})
		testutil.Must(t, err)

		var queue []string
		for _, m := range p.wait(t, 14)[2:] {
			if m == "logs ObjectCreated:Put logs/x.txt 0 version" {
				continue // from another queue, whose position is not defined
			}
			queue = append(queue, m)
		}
		wantList(t, queue,
			"all ObjectCreated:Put a+b%26k 5 version", "all ObjectTagging:Put a+b%26k version",
			"all ObjectTagging:Delete a+b%26k version", "all ObjectRetention:Put a+b%26k version",
			"all ObjectCreated:Copy copy.k 5 version", "all ObjectCreated:CompleteMultipartUpload mp.k 3 version",
			"all ObjectRemoved:DeleteMarkerCreated mp.k version", "all ObjectRemoved:Delete mp.k version",
			"all ObjectCreated:Put cold.k 0 version", "all ObjectRestore:Post cold.k 0 version",
			"all ObjectRestore:Completed cold.k 0 version")

		// The sequencers of a key's events define their order, even if the events are received in another order.
		last, ordered := "", 0
		p.mu.Lock()
		for _, o := range p.order {
			if !strings.Contains(o, " mp.k ") {
				continue
			}
			if at := o[strings.LastIndexByte(o, ' ')+1:]; at <= last {
				t.Errorf("event %q, want a sequencer after %s", o, last)
			} else {
				last, ordered = at, ordered+1
			}
		}
		p.mu.Unlock()
		if ordered != 3 {
			t.Errorf("%d events of the key have a sequencer", ordered)
		}

		// Without a target, no messages are sent.
		testutil.Must(t, w.Configs.PutNotifications(ctx, alice, "bkt", &bucketconfig.Notifications{}, false))
		w.put("bkt", "silent.k", nil)
		time.Sleep(50 * time.Millisecond)
		if got := p.wait(t, 14); len(got) != 14 {
			t.Errorf("got the extra events %q, want none", got[14:])
		}
	})
}

// TestNotificationsSurviveOutagesAndRestarts checks that no messages are lost if a receiver is down or the server
// restarts, and that a queue does not wait for another one.
func TestNotificationsSurviveOutagesAndRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p := notifyWorld(t)
		w.bucket("bkt")
		testutil.Must(t, w.Configs.PutNotifications(ctx, alice, "bkt", &bucketconfig.Notifications{
			Targets: []bucketconfig.NotificationTarget{target("q", "s3:ObjectCreated:*", "s3:LifecycleExpiration:*")},
		}, true))
		p.setDown(true)
		for i := range 100 {
			w.put("bkt", fmt.Sprintf("k%03d", i), nil)
		}
		testutil.Must(t, w.Service.Close())
		p.setDown(false)
		var err error
		w.Service, err = object.Open(ctx, w.cfg)
		testutil.Must(t, err)
		got := p.wait(t, 100)
		for i := range 100 {
			if want := fmt.Sprintf("q ObjectCreated:Put k%03d 0", i); got[i] != want {
				t.Fatalf("message %d: %q, want %q", i, got[i], want)
			}
		}
		// Lifecycle rules also cause notifications.
		past := time.Date(1990, 1, 1, 0, 0, 0, 0, time.UTC)
		w.putRules("bkt", bucketconfig.LifecycleRule{Expiration: &bucketconfig.Expiration{Date: &past}})
		testutil.MustGet(w.Lifecycle.RunOnce(ctx))(t)
		got = p.wait(t, 200)
		if got[100] != "q LifecycleExpiration:Delete k000" {
			t.Errorf("event 100 = %q, want the lifecycle expiration of k000", got[100])
		}
		// Messages that have not been delivered are deleted with their bucket.
		p.setDown(true)
		w.put("bkt", "last", nil)
		testutil.MustGet(w.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt", Key: "last"}))(t)
		testutil.Must(t, w.Buckets.DeleteBucket(ctx, alice, "bkt"))
		time.Sleep(time.Second) // an attempt that is already running may still succeed, which is correct
		p.setDown(false)
		time.Sleep(1500 * time.Millisecond)
		if got := p.wait(t, 200); len(got) != 200 {
			t.Errorf("got the extra events %q, want none", got[200:])
		}
	})
}

func TestInvalidNotificationConfigurationsAreRefused(t *testing.T) {
	w, p := notifyWorld(t)
	w.bucket("bkt")
	put := func(ts ...bucketconfig.NotificationTarget) error {
		return w.Configs.PutNotifications(ctx, alice, "bkt", &bucketconfig.Notifications{Targets: ts}, false)
	}
	a, none := target("a", "s3:ObjectCreated:*"), target("a", "s3:ObjectCreated:*")
	none.ARN = "arn:aws:sqs:us-east-1:1:none"
	wantErr(t, put(none), errs.Invalid, object.InvalidArgument)
	wantErr(t, put(target("a")), errs.Invalid, bucketconfig.MalformedDocument)
	wantErr(t, w.Configs.PutNotifications(ctx, bob, "bkt", &bucketconfig.Notifications{}, false), errs.Denied,
		"AccessDenied")
	p.setDown(true)
	wantErr(t, put(a), errs.Invalid, object.InvalidArgument)
	testutil.Must(t, w.Configs.PutNotifications(ctx, alice, "bkt",
		&bucketconfig.Notifications{Targets: []bucketconfig.NotificationTarget{a}}, true))
	n, err := w.Configs.Notifications(ctx, alice, "bkt")
	if err != nil || len(n.Targets) != 1 || n.Targets[0].ID != "a" {
		t.Errorf("Notifications = %+v %v, want only target a", n, err)
	}
}

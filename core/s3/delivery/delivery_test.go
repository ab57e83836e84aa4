package delivery_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

var source = notify.Source{Account: account}

func TestMain(m *testing.M) {
	// Goroutines that the embedded NATS server leaves running.
	goleak.VerifyTestMain(m,
		goleak.IgnoreAnyFunction("github.com/nats-io/nats-server/v2/server.(*Server).gracefulShutdown"),
		goleak.IgnoreAnyFunction("github.com/nats-io/nats-server/v2/server.(*ipQueue[...]).recycle"))
}

var ctx = context.Background()

// account is the default account of the test targets: every target that names no accounts is assigned to it.
const account = "123456789012"

func open(t *testing.T) (*delivery.Targets, *delivery.Publisher, kv.Store) {
	t.Helper()
	c := local.Default("kv")
	c.FS, c.Shards, c.CacheBytes, c.MemTableBytes, c.ReserveBytes = vfs.NewMem(), 2, 8<<20, 4<<20, 0
	store := testutil.MustGet(local.Open(c))(t)
	sealer := testutil.MustGet(iam.NewSealer(bytes.Repeat([]byte{1}, 32)))(t)
	ts := delivery.NewTargets(store, sealer, account)
	p := delivery.NewPublisher(ts)
	t.Cleanup(func() {
		p.Close()
		testutil.Must(t, store.Close())
	})
	return ts, p, store
}

func TestTargetCanBeReplacedAtTheLimit(t *testing.T) {
	ts, _, _ := open(t)
	put := func(i int) error {
		return ts.Put(ctx, delivery.Target{
			Accounts: []string{account}, Name: fmt.Sprint("hook", i), Kind: delivery.Webhook, URL: "https://h.example/",
		})
	}
	for i := range delivery.MaxTargets {
		testutil.Must(t, put(i))
	}
	testutil.Must(t, put(0))
	if err := put(delivery.MaxTargets); errs.KindOf(err) != errs.Limit {
		t.Errorf("adding a target beyond the limit returned %v", err)
	}
}

func TestTargetsAreStoredAndValidated(t *testing.T) {
	ts, p, store := open(t)
	secret := "very secret secret"
	testutil.Must(t, ts.Put(ctx, delivery.Target{
		Accounts: []string{account}, Name: "queue", Kind: delivery.SQS, URL: "http://sqs.example/1/queue",
		AccessKey: "AK", Secret: iam.NewSecret(secret),
	}))
	testutil.Must(t, ts.Put(ctx, delivery.Target{
		Accounts: []string{account}, Name: "hook", Kind: delivery.Webhook, URL: "https://hook.example/x",
	}))
	got, err := ts.Get(ctx, "queue")
	if err != nil || got.Secret.Reveal() != secret || got.AccessKey != "AK" || got.Created.IsZero() {
		t.Errorf("Get = %+v %v, want the target with its secret, access key and creation time", got, err)
	}
	all, err := ts.List(ctx)
	if err != nil || len(all) != 2 || all[0].Name != "hook" {
		t.Errorf("List = %+v %v, want 2 targets with hook first", all, err)
	}
	if strings.Contains(fmt.Sprintf("%+v %#v", all, all), secret) {
		t.Error("a target prints its secret")
	}
	view := testutil.MustGet(store.View(ctx, kv.Control))(t)
	it := view.Scan(kv.ScanOptions{Lower: []byte("rm."), Upper: keys.PrefixEnd([]byte("rm."))})
	for ok := it.First(); ok; ok = it.Next() {
		if bytes.Contains(it.Value(), []byte(secret)) {
			t.Error("the secret is stored in plaintext")
		}
	}
	testutil.Must(t, it.Close())
	testutil.Must(t, view.Close())
	for _, arn := range []string{
		"arn:aureole:sqs:::queue", "arn:aws:sqs:us-east-1:123456789012:queue",
		"arn:aws:lambda:us-east-1:123456789012:function:hook",
	} {
		testutil.Must(t, p.Find(ctx, account, arn))
	}
	testutil.Must(t, ts.Delete(ctx, "queue"))
	for _, err := range []error{
		ts.Delete(ctx, "queue"), p.Find(ctx, account, "arn:aureole:sqs:::queue"),
		p.Publish(ctx, notify.Source{Account: account}, "arn:aureole:sqs:::queue", nil),
	} {
		if errs.KindOf(err) != errs.NotFound {
			t.Errorf("unexpected result for a deleted target: %v", err)
		}
	}
	for name, bad := range map[string]delivery.Target{
		"name":      {Name: "a b", Kind: delivery.Webhook, URL: "http://h/"},
		"no name":   {Kind: delivery.Webhook, URL: "http://h/"},
		"kind":      {Name: "a", Kind: "fax", URL: "http://h/"},
		"scheme":    {Name: "a", Kind: delivery.Webhook, URL: "file:///etc/passwd"},
		"password":  {Name: "a", Kind: delivery.Webhook, URL: "http://u:p@h/"},
		"host":      {Name: "a", Kind: delivery.Webhook, URL: "http:///x"},
		"wildcard":  {Name: "a", Kind: delivery.NATS, URL: "nats://h:1", Subject: "a.>"},
		"subject":   {Name: "a", Kind: delivery.NATS, URL: "nats://h:1"},
		"no secret": {Name: "a", Kind: delivery.S3, URL: "http://h", AccessKey: "AK"},
		"lines":     {Name: "a", Kind: delivery.Webhook, URL: "http://h/", Secret: iam.NewSecret("a\r\nX: y")},
	} {
		bad.Accounts = []string{account}
		if err := ts.Put(ctx, bad); errs.KindOf(err) != errs.Invalid {
			t.Errorf("Put with %s: got %v, want an error of kind Invalid", name, err)
		}
	}
}

func TestPublishToWebhook(t *testing.T) {
	ts, p, _ := open(t)
	status := http.StatusNoContent
	var got []string
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got = append(got, r.Method+" "+r.URL.Path+" "+r.Header.Get("Content-Type")+" "+r.Header.Get("Authorization")+
			" "+string(body))
		if status == http.StatusFound {
			w.Header().Set("Location", "/elsewhere")
		}
		w.WriteHeader(status)
	}))
	defer hook.Close()
	testutil.Must(t, ts.Put(ctx, delivery.Target{
		Accounts: []string{account}, Name: "hook", Kind: delivery.Webhook, URL: hook.URL + "/events",
		Secret: iam.NewSecret("token"),
	}))
	testutil.Must(t, p.Publish(ctx, source, "arn:aureole:webhook:::hook", []byte(`{"a":1}`)))
	if len(got) != 1 || got[0] != `POST /events application/json Bearer token {"a":1}` {
		t.Errorf("the webhook received %q, want one JSON POST to /events with the bearer token", got)
	}
	for _, status = range []int{500, 404, http.StatusFound} {
		if err := p.Publish(ctx, source, "arn:aureole:webhook:::hook", nil); err == nil {
			t.Errorf("Publish succeeded on status %d, want an error", status)
		}
	}
	if len(got) != 4 {
		t.Errorf("the webhook received %q, want 4 requests and no followed redirect", got)
	}
}

func TestPublishToSQS(t *testing.T) {
	ts, p, _ := open(t)
	var seen []string
	queue := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in struct{ QueueURL, MessageBody string }
		body, _ := io.ReadAll(r.Body)
		_ = json.Unmarshal(bytes.ReplaceAll(body, []byte(`"QueueUrl"`), []byte(`"QueueURL"`)), &in)
		seen = append(seen, r.Header.Get("X-Amz-Target")+" "+in.QueueURL+" "+in.MessageBody)
		w.Header().Set("Content-Type", "application/x-amz-json-1.0")
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=AK/") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fmt.Fprintf(w, `{"MessageId":"1","MD5OfMessageBody":"%s"}`, "78e731027d8fd50ed642340b7c9a63b3")
	}))
	defer queue.Close()
	url := queue.URL + "/123456789012/events"
	testutil.Must(t, ts.Put(ctx, delivery.Target{
		Accounts: []string{account}, Name: "q", Kind: delivery.SQS, URL: url, AccessKey: "AK",
		Secret: iam.NewSecret("s"),
	}))
	testutil.Must(t, p.Publish(ctx, source, "arn:aws:sqs:us-east-1:123456789012:q", []byte("message")))
	if len(seen) != 1 || seen[0] != "AmazonSQS.SendMessage "+url+" message" {
		t.Errorf("the queue received %q, want one SendMessage with the published message", seen)
	}
}

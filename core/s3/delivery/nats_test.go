//go:build system

package delivery_test

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The test needs only Go, but compiling the NATS server would add half a minute to a first "make test".
func TestPublishToNATS(t *testing.T) {
	ts, p, _ := open(t)
	srv := testutil.MustGet(server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: t.TempDir(), NoSigs: true, NoLog: true, Username: "u",
		Password: "p",
	}))(t)
	go srv.Start()
	if !srv.ReadyForConnections(10 * time.Second) {
		t.Fatal("the NATS server does not start")
	}
	defer func() { srv.Shutdown(); srv.WaitForShutdown() }()
	conn := testutil.MustGet(nats.Connect(srv.ClientURL(), nats.UserInfo("u", "p")))(t)
	defer conn.Close()
	sub := testutil.MustGet(conn.SubscribeSync("s3.events"))(t)
	testutil.Must(t, conn.Flush())
	target := delivery.Target{
		Accounts: []string{account}, Name: "bus", Kind: delivery.NATS, URL: srv.ClientURL(), Subject: "s3.events",
		AccessKey: "u", Secret: iam.NewSecret("p"),
	}
	testutil.Must(t, ts.Put(ctx, target))
	testutil.Must(t, p.Publish(ctx, source, "arn:aureole:nats:::bus", []byte("one")))
	m, err := sub.NextMsg(5 * time.Second)
	if err != nil || string(m.Data) != "one" {
		t.Fatalf("NextMsg = %v %v, want the message one", m, err)
	}

	// With JetStream, a publish succeeds only if a stream acknowledges it.
	target.Stream, target.Subject = true, "kept.events"
	testutil.Must(t, ts.Put(ctx, target))
	soon, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if err := p.Publish(soon, source, "arn:aureole:nats:::bus", []byte("lost")); err == nil {
		t.Error("Publish succeeded without a stream, want an error")
	}
	js := testutil.MustGet(jetstream.New(conn))(t)
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "kept", Subjects: []string{"kept.>"}})
	testutil.Must(t, err)
	testutil.Must(t, p.Publish(ctx, source, "arn:aureole:nats:::bus", []byte("two")))
	if kept, err := stream.GetLastMsgForSubject(ctx, "kept.events"); err != nil || string(kept.Data) != "two" {
		t.Errorf("last message of the stream = %v %v, want two", kept, err)
	}
	target.Secret = iam.NewSecret("wrong")
	testutil.Must(t, ts.Put(ctx, target))
	if err := p.Publish(ctx, source, "arn:aureole:nats:::bus", []byte("x")); err == nil {
		t.Error("Publish succeeded with a wrong password, want an error")
	}
}

// The SDK client talks to a fake HTTP endpoint that records its requests; no real SQS server runs.

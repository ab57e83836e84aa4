package s3api_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/s3api"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/mysql/indextest"
	"github.com/aureole-cloud/aureole/storage/ring"
)

var suite indextest.Suite

func TestMain(m *testing.M) {
	suite.M = m
	goleak.VerifyTestMain(&suite,
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}

const (
	testKeyID   = "AKIATESTTESTTESTTEST"
	testSecret  = "test/secret+of=the1root2user3with4forty5"
	testAccount = "123456789012"
)

// fixture is a complete server in the test process, with the store, blobs, IAM, objects and the front end on a TCP
// port.
type fixture struct {
	t       testing.TB
	server  *s3api.Server
	objects *object.Service
	iam     *iam.Service
	store   kv.Store
	targets *delivery.Targets
	addr    string
	events  events
	logs    *bytes.Buffer
}

// events is an observer that stores all events.
type events struct {
	mu   sync.Mutex
	list []awshttp.Event
	off  bool // for benchmarks
}

func (e *events) Observe(ev *awshttp.Event) {
	if e.off {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.list = append(e.list, *ev)
}

// waitFor returns the event of a request. The event can come shortly after the response.
func (e *events) waitFor(t testing.TB, id string) awshttp.Event {
	t.Helper()
	for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(2 * time.Millisecond) {
		e.mu.Lock()
		for _, ev := range e.list {
			if ev.RequestID == id {
				e.mu.Unlock()
				return ev
			}
		}
		e.mu.Unlock()
		if time.Now().After(deadline) {
			t.Fatalf("no event for request %s", id)
		}
	}
}

// note stores which results the operations returned; see harness.RecordResponses.
func (e *events) note(t testing.TB) {
	e.mu.Lock()
	defer e.mu.Unlock()
	responses := map[harness.Response]bool{}
	for _, ev := range e.list {
		responses[harness.Response{Operation: ev.Operation, Code: ev.Code}] = true
	}
	harness.RecordResponses(t, responses)
}

type option func(*s3api.Config)

func start(t testing.TB, options ...option) *fixture {
	t.Helper()
	ctx := context.Background()
	mem := vfs.NewMem()
	conf := local.Default("kv")
	conf.FS, conf.Shards, conf.CacheBytes, conf.MemTableBytes, conf.ReserveBytes = mem, 4, 8<<20, 4<<20, 0
	store := suite.Store(t, testutil.MustGet(local.Open(conf))(t))

	b := testutil.MustGet(ring.New(ring.Config{Power: 4, Replicas: 1}))(t)
	id := testutil.MustGet(b.Add(ring.Device{Weight: 1}))(t)
	dev := testutil.MustGet(blob.Open(ctx, blob.Options{
		FS: mem, Dir: "dev", Device: id, Reserve: -1, SegmentSize: 256 << 20, Preallocate: 1 << 20,
	}))(t)
	placement, _, err := b.Build(time.Now(), 1)
	testutil.Must(t, err)
	pool := testutil.MustGet(blobpool.New(blobpool.DefaultConfig(), placement,
		map[blobref.DeviceID]blobpool.Device{id: blobpool.Local{Device: dev}}))(t)

	sealer := testutil.MustGet(iam.NewSealer(bytes.Repeat([]byte{7}, 32)))(t)
	who := testutil.MustGet(iam.Open(ctx, iam.Config{Store: store, Sealer: sealer, Root: iam.RootOptions{
		AccessKeyID: testKeyID, Secret: iam.NewSecret(testSecret), AccountID: testAccount}}))(t)
	keys := testutil.MustGet(kms.Open(ctx, kms.Config{Store: store, Sealer: sealer}))(t)
	targets := delivery.NewTargets(store, sealer, testAccount)
	publisher, replicas := delivery.NewPublisher(targets), delivery.NewReplicator(targets)
	f := &fixture{t: t, store: store, targets: targets, iam: who, logs: &bytes.Buffer{}}
	cfg := s3api.Config{
		IAM: who, Domains: []string{"s3.example.test"}, Observer: &f.events,
		Logger: slog.New(slog.NewTextHandler(&lockedWriter{w: f.logs}, nil)),
	}
	for _, o := range options {
		o(&cfg)
	}
	objects := testutil.MustGet(object.Open(ctx, object.Config{Store: store, Blobs: pool, IAM: who, Keys: keys,
		Workers:   true,
		Publisher: publisher, Replicator: replicas, Dialect: cfg.Dialect}))(t)
	f.objects, cfg.Objects = objects, objects
	f.server, err = s3api.New(cfg)
	testutil.Must(t, err)
	ln := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	f.addr = ln.Addr().String()
	served := make(chan error, 1)
	go func() { served <- f.server.Serve(ln) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
		defer cancel()
		check(t, f.server.Shutdown(ctx))
		check(t, <-served)
		f.events.note(t)
		check(t, objects.Close())
		publisher.Close()
		replicas.Close()
		check(t, keys.Close())
		who.Close()
		check(t, pool.Close())
		check(t, dev.Close())
		check(t, store.Close())
		if strings.Contains(f.logs.String(), "panic") {
			t.Errorf("the server logged a panic: %s", f.logs)
		}
	})
	return f
}

type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

// of returns a fixture for the same server in another test.
func (f *fixture) of(t testing.TB) *fixture { return &fixture{t: t, addr: f.addr} }

// client returns an SDK client for the server.
func (f *fixture) client(options ...func(*s3.Options)) *s3.Client {
	f.t.Helper()
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	f.t.Cleanup(transport.CloseIdleConnections)
	return s3.New(s3.Options{
		BaseEndpoint:               aws.String("http://" + f.addr),
		Region:                     "us-east-1",
		Credentials:                credentials.NewStaticCredentialsProvider(testKeyID, testSecret, ""),
		UsePathStyle:               true,
		HTTPClient:                 &http.Client{Transport: transport},
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenSupported,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenSupported,
		Retryer:                    aws.NopRetryer{},
	}, options...)
}

// bucket creates a bucket.
func (f *fixture) bucket(name string) string {
	f.t.Helper()
	testutil.MustGet(f.client().CreateBucket(context.Background(), &s3.CreateBucketInput{Bucket: &name}))(f.t)
	return name
}

// conn is a connection on which tests send the bytes of requests themselves.
type conn struct {
	net.Conn
	t  testing.TB
	br *bufio.Reader
}

func (f *fixture) dial() *conn {
	f.t.Helper()
	c := testutil.MustGet(net.Dial("tcp", f.addr))(f.t)
	_ = c.SetDeadline(time.Now().Add(60 * time.Second))
	f.t.Cleanup(func() { c.Close() })
	return &conn{Conn: c, t: f.t, br: bufio.NewReader(c)}
}

// response is a response with its body.
type response struct {
	status int
	header http.Header
	body   string
	close  bool
}

func (c *conn) read(method string) response {
	c.t.Helper()
	resp, err := http.ReadResponse(c.br, &http.Request{Method: method})
	if err != nil {
		c.t.Fatalf("reading the response: %v", err)
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatalf("reading the body: %v", err)
	}
	return response{resp.StatusCode, resp.Header, string(body), resp.Close}
}

// code returns the error code in the body.
func (a response) code() string { return element(a.body, "Code") }

func element(body, name string) string {
	_, rest, ok := strings.Cut(body, "<"+name+">")
	if !ok {
		return ""
	}
	value, _, _ := strings.Cut(rest, "</"+name+">")
	return value
}

// do signs and sends a request and returns the response. header has lines of the form "Name: value".
func (f *fixture) do(method, target, body string, header ...string) response {
	f.t.Helper()
	return f.send(newRequest(method, target, body, header...))
}

// send signs and sends a request and returns the response.
func (f *fixture) send(r *rawRequest) response {
	f.t.Helper()
	c := f.dial()
	defer c.Close()
	r.sign(f.addr, testKeyID, testSecret)
	// The server may refuse the request without reading the body. Then the write can fail, but there must be a
	// response.
	go func() { _, _ = io.WriteString(c, r.wire()) }()
	return c.read(r.method)
}

// anonymous is like do without a signature.
func (f *fixture) anonymous(method, target, body string, header ...string) response {
	f.t.Helper()
	c := f.dial()
	defer c.Close()
	r := newRequest(method, target, body, header...)
	if !slices.ContainsFunc(r.header, func(h string) bool { return strings.HasPrefix(h, "Host: ") }) {
		r.header = append(r.header, "Host: "+f.addr)
	}
	testutil.MustGet(io.WriteString(c, r.wire()))(f.t)
	return c.read(method)
}

func errorCode(err error) string {
	var api interface{ ErrorCode() string }
	if errors.As(err, &api) {
		return api.ErrorCode()
	}
	return fmt.Sprint(err)
}

func urlDecode(t testing.TB, s string) string {
	t.Helper()
	d := testutil.MustGet(url.QueryUnescape(s))(t)
	return d
}

// crc32Of returns the value of x-amz-checksum-crc32.
func crc32Of(s string) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(s))))
}

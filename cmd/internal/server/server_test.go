package server_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"go.uber.org/goleak"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// All goroutines of a server must end with it. The exceptions are fasthttp's clock, of which the process has one, and
// the sweeper of a stopped listener, which wakes once more within a second before it ends.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}

const (
	accessKey = "AKIDSERVERTEST000001"
	secretKey = "server-test-secret-0123456789"
)

func settings(dir string) config.Config {
	c := config.Default()
	c.Data = []string{dir}
	c.Listen, c.AdminListen = "127.0.0.1:0", "127.0.0.1:0"
	c.RootAccessKeyID, c.RootSecretAccessKey = accessKey, secretKey
	c.ShutdownTimeout = 5 * time.Second
	return c
}

// running is a server in this process.
type running struct {
	*server.Server
	stop  context.CancelFunc
	force chan struct{}
	done  chan error
	log   *bytes.Buffer
}

func start(t testing.TB, c config.Config) *running {
	t.Helper()
	r := &running{force: make(chan struct{}), done: make(chan error, 1), log: &bytes.Buffer{}}
	var err error
	r.Server, err = server.Open(context.Background(), c, slog.New(slog.NewTextHandler(r.log, nil)))
	testutil.Must(t, err)
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	go func() { r.done <- r.Run(ctx, r.force) }()
	t.Cleanup(stop)
	return r
}

// wait returns what Run returned.
func (r *running) wait(t testing.TB) error {
	t.Helper()
	select {
	case err := <-r.done:
		return err
	case <-time.After(60 * time.Second):
		t.Fatal("the server did not stop")
		return nil
	}
}

// client is an S3 client whose connections end with the test.
func (r *running) client(t *testing.T) *s3.Client {
	t.Helper()
	tr := &http.Transport{}
	t.Cleanup(tr.CloseIdleConnections)
	return s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: aws.String(r.Info().Endpoint), UsePathStyle: true, RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(accessKey, secretKey, ""),
		HTTPClient:  &http.Client{Transport: tr},
	})
}

func put(c *s3.Client, key string, body []byte) error {
	_, err := c.PutObject(context.Background(), &s3.PutObjectInput{
		Bucket: aws.String("bucket"), Key: &key, Body: bytes.NewReader(body),
	})
	return err
}

func get(c *s3.Client, key string) ([]byte, error) {
	out, err := c.GetObject(context.Background(), &s3.GetObjectInput{Bucket: aws.String("bucket"), Key: &key})
	if err != nil {
		return nil, err
	}
	defer out.Body.Close()
	return io.ReadAll(out.Body)
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

func TestServesStopsAndLeavesNothingBehind(t *testing.T) {
	dir := t.TempDir()
	small, large := randomBytes(100), randomBytes(3<<20)
	r := start(t, settings(dir))
	c := r.client(t)
	testutil.MustGet(c.CreateBucket(context.Background(), &s3.CreateBucketInput{Bucket: aws.String("bucket")}))(t)
	testutil.Must(t, errors.Join(put(c, "small", small), put(c, "large", large)))
	r.stop()
	testutil.Must(t, r.wait(t))
	r = start(t, settings(dir))
	c = r.client(t)
	for key, want := range map[string][]byte{"small": small, "large": large} {
		if have, err := get(c, key); err != nil || !bytes.Equal(have, want) {
			t.Errorf("%s after a restart: %d bytes, %v", key, len(have), err)
		}
	}
	r.stop()
	testutil.Must(t, r.wait(t))
	if strings.Contains(r.log.String(), secretKey) {
		t.Error("the log holds the secret")
	}
}

// slow is a request body that arrives in two parts. The test decides when the second part is sent.
type slow struct {
	first, second []byte
	begun         chan struct{}
	resume        chan struct{}
	state         int
	rest          *bytes.Reader
}

func (s *slow) Read(p []byte) (int, error) {
	switch s.state {
	case 0:
		s.state, s.rest = 1, bytes.NewReader(s.first)
	case 1:
		if s.rest.Len() == 0 {
			close(s.begun)
			<-s.resume
			s.state, s.rest = 2, bytes.NewReader(s.second)
		}
	}
	return s.rest.Read(p)
}

// upload starts an upload and holds back the second half of its body.
func (r *running) upload(t *testing.T, key string) (*slow, chan error) {
	t.Helper()
	half := randomBytes(1 << 20)
	body := &slow{first: half, second: half, begun: make(chan struct{}), resume: make(chan struct{})}
	presigned := testutil.MustGet(s3.NewPresignClient(r.client(t)).PresignPutObject(context.Background(),
		&s3.PutObjectInput{Bucket: aws.String("bucket"), Key: &key}))(t)
	req := testutil.MustGet(http.NewRequest(http.MethodPut, presigned.URL, io.NopCloser(body)))(t)
	req.ContentLength = int64(2 * len(half))
	done := make(chan error, 1)
	tr := &http.Transport{}
	t.Cleanup(tr.CloseIdleConnections)
	go func() {
		resp, err := tr.RoundTrip(req)
		if err == nil {
			resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				err = errors.New(resp.Status)
			}
		}
		done <- err
	}()
	<-body.begun
	return body, done
}

func withBucket(t *testing.T, c config.Config) *running {
	t.Helper()
	r := start(t, c)
	testutil.MustGet(r.client(t).CreateBucket(context.Background(),
		&s3.CreateBucketInput{Bucket: aws.String("bucket")}))(t)
	return r
}

func TestDrainLetsAnUploadFinish(t *testing.T) {
	dir := t.TempDir()
	r := withBucket(t, settings(dir))
	body, uploaded := r.upload(t, "k")
	r.stop()
	// The server stops listening and reports that, while the upload continues.
	testutil.Eventually(t, "the server catches up", func() bool {
		c, err := net.Dial("tcp", strings.TrimPrefix(r.Info().Endpoint, "http://"))
		if err == nil {
			c.Close()
		}
		return err != nil
	})
	resp := testutil.MustGet(http.Get(r.Info().Admin + "/readyz"))(t)
	text, _ := io.ReadAll(resp.Body)
	resp.Body.Close()
	http.DefaultClient.CloseIdleConnections()
	if resp.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(text), "stopping") {
		t.Errorf("readyz says %d %s", resp.StatusCode, text)
	}
	close(body.resume)
	if err := <-uploaded; err != nil {
		t.Errorf("upload: %v", err)
	}
	testutil.Must(t, r.wait(t))
	r = start(t, settings(dir))
	if have, err := get(r.client(t), "k"); err != nil || len(have) != 2<<20 {
		t.Errorf("after the restart: %d bytes, %v", len(have), err)
	}
	r.stop()
	testutil.Must(t, r.wait(t))
}

// Once the server has announced that it is ready, a client can locate it through its data directory.
func TestReadyIsAnnounced(t *testing.T) {
	dir := t.TempDir()
	s := testutil.MustGet(server.Open(context.Background(), settings(dir), slog.New(slog.DiscardHandler)))(t)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	ready := func() bool {
		resp := testutil.MustGet(client.Get(s.Info().Admin + "/readyz"))(t)
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	}
	if ready() {
		t.Error("ready before it runs")
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, nil) }()
	testutil.Eventually(t, "the server is ready", ready)
	if _, err := os.Stat(filepath.Join(dir, "server.json")); err != nil {
		t.Error(err)
	}
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A form with an unknown access key is refused before its whole body has arrived.
func TestKeyIsLookedUpBeforeTheBody(t *testing.T) {
	r := start(t, settings(t.TempDir()))
	for service, want := range map[string]string{"ec2": "AuthFailure", "sts": "InvalidClientTokenId"} {
		c := testutil.MustGet(net.Dial("tcp", strings.TrimPrefix(r.Info().Endpoint, "http://")))(t)
		now := time.Now().UTC()
		fmt.Fprintf(c, "POST / HTTP/1.1\r\nHost: a\r\nContent-Type: "+
			"application/x-www-form-urlencoded\r\nContent-Length: 1000000\r\nX-Amz-Date: %s\r\n"+
			"Authorization: AWS4-HMAC-SHA256 Credential=AKIDOFNOBODY00000001/%s/us-east-1/%s/aws4_request, "+
			"SignedHeaders=host;x-amz-date, Signature=%s\r\n\r\n%s",
			now.Format("20060102T150405Z"), now.Format("20060102"), service, strings.Repeat("0",
				64), strings.Repeat("x", 10_000))
		_ = c.SetDeadline(time.Now().Add(testutil.Timeout))
		response, err := io.ReadAll(c)
		if !strings.Contains(string(response), want) {
			t.Errorf("%s responded %s (error %v), want %q", service, response, err, want)
		}
		_ = c.Close()
	}
	r.stop()
	testutil.Must(t, r.wait(t))
}

func TestDrainIsBounded(t *testing.T) {
	dir := t.TempDir()
	c := settings(dir)
	c.ShutdownTimeout = 300 * time.Millisecond
	r := withBucket(t, c)
	body, uploaded := r.upload(t, "k")
	begin := time.Now()
	r.stop()
	if err := r.wait(t); err != nil {
		t.Errorf("a slow client is no failure of the server: %v", err)
	}
	if took := time.Since(begin); took > 30*time.Second {
		t.Errorf("stopping took %v", took)
	}
	close(body.resume)
	if err := <-uploaded; err == nil {
		t.Error("the upload that was cut succeeded")
	}
	assertAbsent(t, dir, "k")
}

func TestForcedStopClosesConnectionsAtOnce(t *testing.T) {
	dir := t.TempDir()
	c := settings(dir)
	c.ShutdownTimeout = time.Minute
	r := withBucket(t, c)
	body, uploaded := r.upload(t, "k")
	r.stop()
	time.Sleep(50 * time.Millisecond)
	close(r.force)
	if err := r.wait(t); !errors.Is(err, server.ErrForced) {
		t.Errorf("Run = %v, want ErrForced", err)
	}
	close(body.resume)
	if err := <-uploaded; err == nil {
		t.Error("the upload that was cut succeeded")
	}
	assertAbsent(t, dir, "k")
}

// assertAbsent restarts the server and checks that the object does not exist.
func assertAbsent(t *testing.T, dir, key string) {
	t.Helper()
	r := start(t, settings(dir))
	if have, err := get(r.client(t), key); err == nil {
		t.Errorf("half an upload is visible: %d bytes", len(have))
	}
	r.stop()
	testutil.Must(t, r.wait(t))
}

func TestFailedOpenLeavesNothingOpen(t *testing.T) {
	taken := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer taken.Close()
	dir := t.TempDir()
	quiet := slog.New(slog.DiscardHandler)
	for name, change := range map[string]func(*config.Config){
		"listener taken":       func(c *config.Config) { c.Listen = taken.Addr().String() },
		"admin listener taken": func(c *config.Config) { c.AdminListen = taken.Addr().String() },
		"no certificate":       func(c *config.Config) { c.TLSCert, c.TLSKey = "/absent", "/absent" },
		"impossible directory": func(c *config.Config) { c.Data = append(c.Data, "/proc/nowhere") },
		"impossible machines":  func(c *config.Config) { c.Hypervisor, c.InstanceDir = "test", "/proc/nowhere" },
	} {
		c := settings(dir)
		change(&c)
		s, err := server.Open(context.Background(), c, quiet)
		if err == nil {
			s.Run(canceled(), nil)
			t.Errorf("%s: Open succeeded, want an error", name)
		}
	}
	// Each failed start has released the directory, the ports and the devices.
	r := start(t, settings(dir))
	r.stop()
	if err := r.wait(t); err != nil {
		t.Error(err)
	}
}

// An invalid file of instance types is reported at startup, with the names of the file, the type and the field.
func TestInstanceTypes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "types.yaml")
	for text, want := range map[string]string{
		"types:\n  - {name: lab.tiny, vcpus: 0, memory_mib: 128}\n": "lab.tiny: vcpus",
		"types:\n  - {name: lab.tiny, cpus: 1}\n":                   "cpus",
		`{"types": [{"name": "tiny"}]}`:                             "FAMILY.SIZE",
		"types: [":                                                  "types.yaml",
		"- a\n- b\n":                                                "types.yaml",
	} {
		testutil.Must(t, os.WriteFile(file, []byte(text), 0o600))
		c := settings(t.TempDir())
		c.InstanceTypes = file
		s, err := server.Open(context.Background(), c, slog.New(slog.DiscardHandler))
		if err == nil {
			s.Run(canceled(), nil)
		}
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "instance-types") {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
	c := settings(t.TempDir())
	c.InstanceTypes = filepath.Join(t.TempDir(), "absent")
	if _, err := server.Open(context.Background(), c, slog.New(slog.DiscardHandler)); err == nil ||
		!strings.Contains(err.Error(), "instance-types") {
		t.Errorf("absent file: %v", err)
	}
}

func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func TestSecondServerOnADirectoryIsRefused(t *testing.T) {
	dir := t.TempDir()
	r := start(t, settings(dir))
	if _, err := server.Open(context.Background(), settings(dir), slog.New(slog.DiscardHandler)); !errors.Is(err,
		datadir.ErrInUse) {
		t.Errorf("second server: %v", err)
	}
	r.stop()
	if err := r.wait(t); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "server.json")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("server.json is left: %v", err)
	}
}

func TestAccessLog(t *testing.T) {
	c := settings(t.TempDir())
	c.AccessLog = "all"
	r := withBucket(t, c)
	cl := r.client(t)
	testutil.Must(t, put(cl, "a key", randomBytes(10)))
	if _, err := get(cl, "absent"); err == nil {
		t.Error("an absent key was found")
	}
	r.stop()
	testutil.Must(t, r.wait(t))
	log := r.log.String()
	for _, want := range []string{
		"op=PutObject status=200", "in=10", `key="a key"`, "bucket=bucket", "access_key=" + accessKey,
		"op=GetObject status=404", "code=NoSuchKey", "req=",
	} {
		if !strings.Contains(log, want) {
			t.Errorf("the log has no %s:\n%s", want, log)
		}
	}
	if strings.Contains(log, secretKey) || strings.Contains(log, "Signature=") {
		t.Error("the log holds a secret or a signature")
	}
}

package instanceconnect_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/coder/websocket"
	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awsapi/instanceconnect"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/connect"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// server is the front end with TLS and IAM. Every instance runs, and its guest is the test.
type server struct {
	connect.Hosts
	t      *testing.T
	url    string
	client *http.Client
	iam    *iam.Service
	http   *httpd.Server
	keys   aws.Credentials // of the root of an account
	guests chan net.Conn

	mu     sync.Mutex
	events []string
}

func (s *server) ARN(account, kind, id string) string {
	return "arn:aws:ec2:r:" + account + ":" + kind + "/" + id
}

func (s *server) Describe(context.Context, string, []ec2policy.Resource) error { return nil }

func (s *server) Instance(_ context.Context, account, id string) (*records.Instance, error) {
	return &records.Instance{ID: id, Account: account, State: records.Running}, nil
}

func (s *server) Connect(context.Context, connect.Guest, uint16) (io.ReadWriteCloser, error) {
	near, far := net.Pipe()
	s.guests <- far
	return near, nil
}

func (s *server) Observe(e *awshttp.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, fmt.Sprintf("%s %s", e.Operation, e.Output))
}

func start(t *testing.T, limits httpd.Limits) *server {
	s := &server{t: t, guests: make(chan net.Conn, 1)}
	s.keys = aws.Credentials{AccessKeyID: "OWNER", SecretAccessKey: "a-secret"}
	s.iam = testutil.MustGet(iam.Open(t.Context(), iam.Config{
		Store: localtest.Open(t, vfs.NewMem()), Sealer: testutil.MustGet(iam.NewSealer(make([]byte, 32)))(t),
	}))(t)
	t.Cleanup(func() { s.iam.Close() })
	_, _, err := s.iam.CreateUser(t.Context(), "owner", iam.CreateUserOptions{
		AccessKeyID: s.keys.AccessKeyID, Secret: iam.NewSecret(s.keys.SecretAccessKey),
	})
	testutil.Must(t, err)
	front := testutil.MustGet(instanceconnect.New(
		awshttp.Config{IAM: s.iam, Region: "us-east-1", Observer: s}, s, connect.NewService(s, s)))(t)
	s.http = testutil.MustGet(httpd.New(httpd.Config{
		Limits: limits, Broken: func(*fasthttp.RequestCtx, httpd.Fault) {},
		Handler: func(c *fiber.Ctx) error { front.Handle(c.Context(), nil, false); return nil },
	}))(t)
	certified := httptest.NewTLSServer(nil) // only for its certificate and its client
	t.Cleanup(certified.Close)
	ln := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	s.url, s.client = "https://"+ln.Addr().String(), certified.Client()
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.http.ServeTLS(ln, certified.TLS) })
	t.Cleanup(func() {
		s.client.CloseIdleConnections()
		_ = s.http.Shutdown(context.Background())
		serving.Wait()
	})
	return s
}

func (s *server) presign(path string) string {
	r := testutil.MustGet(http.NewRequest("GET", s.url+path, nil))(s.t)
	url, _, err := v4.NewSigner().PresignHTTP(s.t.Context(), s.keys, r, fmt.Sprintf("%x", sha256.Sum256(nil)),
		"ec2-instance-connect", "us-east-1", time.Now())
	testutil.Must(s.t, err)
	return url
}

// dial opens a WebSocket as a page of another origin does.
func (s *server) dial(url string) (*websocket.Conn, *http.Response, error) {
	return websocket.Dial(s.t.Context(), url,
		&websocket.DialOptions{HTTPClient: s.client, HTTPHeader: http.Header{"Origin": {"https://console.example"}}})
}

func (s *server) open(path string) (client *websocket.Conn, guest net.Conn) {
	client, _, err := s.dial(s.presign(path + "?instanceId=i-1&X-Amz-Expires=60"))
	testutil.Must(s.t, err)
	guest = <-s.guests
	s.t.Cleanup(func() { _ = client.CloseNow(); guest.Close() })
	return client, guest
}

func wantClose(t *testing.T, client *websocket.Conn, code websocket.StatusCode, reason connect.Reason) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	_, data, err := client.Read(ctx)
	got, _ := errors.AsType[websocket.CloseError](err)
	if got.Code != code || !strings.Contains(got.Reason, string(reason)) {
		t.Errorf("got %q and %v, want the end with %d %q", data, err, code, reason)
	}
}

func TestPresignedURLOpensASessionThatIsObservedAtBothEnds(t *testing.T) {
	const requestLimit = 300 * time.Millisecond
	s := start(t, httpd.Limits{HeaderTimeout: requestLimit, BodyIdle: requestLimit})
	client, guest := s.open("/openTunnel")
	time.Sleep(requestLimit + requestLimit/2) // the limits of requests do not apply to sessions
	testutil.Must(t, client.Write(t.Context(), websocket.MessageText, []byte("ping")))
	got := make([]byte, 4)
	_, readErr := io.ReadFull(guest, got)
	if string(got) != "ping" {
		t.Fatalf("the guest got %q and %v, want ping", got, readErr)
	}
	testutil.MustGet(guest.Write([]byte("\xffpong")))(t)
	guest.Close()
	if kind, got, err := client.Read(t.Context()); kind != websocket.MessageBinary || string(got) != "\xffpong" {
		t.Errorf("the client got %v %q and %v, want the guest's last bytes", kind, got, err)
	}
	wantClose(t, client, websocket.StatusNormalClosure, connect.GuestClosed)
	const want = `[ec2-instance-connect:OpenTunnel {} ec2-instance-connect:CloseTunnel {"Reason":"` +
		string(connect.GuestClosed) + `","BytesToGuest":4,"BytesFromGuest":5}]`
	testutil.EventuallySucceeds(t, "the events are "+want, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if got := fmt.Sprint(s.events); got != want {
			return errors.New(got)
		}
		return nil
	})
}

func TestBadRequestReachesNoGuest(t *testing.T) {
	s := start(t, httpd.Limits{})
	const tunnel = "/openTunnel?instanceId=i-1&X-Amz-Expires=60"
	for url, want := range map[string]string{
		s.url + tunnel: "MissingAuthenticationToken",
		strings.Replace(s.presign(tunnel), "=i-1", "=i-2", 1):                      "InvalidSignature",
		strings.Replace(s.presign(tunnel), "/openTunnel", "/openSerialConsole", 1): "InvalidSignature",
		s.presign(tunnel + "&instanceId=i-2"):                                      "only one value",
		s.presign(tunnel + "&remotePort=0"):                                        "remotePort must",
		s.presign(tunnel + "&remotePort=65558"):                                    "remotePort must",
		s.presign(tunnel + "&maxTunnelDuration=43201"):                             "maxTunnelDuration must",
		s.presign(tunnel + "&maxTunnelDuration=0"):                                 "greater than or equal to 1",
		s.presign("/openSerialConsole?instanceId=i-1&X-Amz-Expires=301"):           "less than or equal to 300",
	} {
		_, response, err := s.dial(url)
		if err == nil {
			t.Fatalf("%s has opened a session, want %s", url, want)
		}
		if got := testutil.MustGet(io.ReadAll(response.Body))(t); !strings.Contains(string(got), want) {
			t.Errorf("%s: got %s, want %s", url, got, want)
		}
	}
	response := testutil.MustGet(s.client.Get(s.presign(tunnel)))(t)
	defer response.Body.Close()
	if got := testutil.MustGet(io.ReadAll(response.Body))(t); !strings.Contains(string(got), "must open a WebSocket") {
		t.Errorf("without the handshake: got %s, want an error that says so", got)
	}
	if len(s.guests) > 0 {
		t.Error("a refused request has reached a guest")
	}
}

func TestLargeMessageEndsTheSession(t *testing.T) {
	client, guest := start(t, httpd.Limits{}).open("/openTunnel")
	go func() { _, _ = io.Copy(io.Discard, guest) }()
	testutil.Must(t, client.Write(t.Context(), websocket.MessageBinary, make([]byte, 64<<10+2)))
	wantClose(t, client, websocket.StatusMessageTooBig, "")
}

func TestDisabledKeyEndsTheSession(t *testing.T) {
	s := start(t, httpd.Limits{})
	client, guest := s.open("/openTunnel")
	testutil.Must(t, s.iam.SetAccessKey(t.Context(), s.keys.AccessKeyID, false))
	guest.Close() // has the session checked at once
	wantClose(t, client, websocket.StatusGoingAway, connect.Withdrawn)
}

func TestDisabledKeyEndsTheSessionOfItsSignIn(t *testing.T) {
	s := start(t, httpd.Limits{})
	key := testutil.MustGet(s.iam.Secret(t.Context(), s.keys.AccessKeyID))(t).Principal
	in := testutil.MustGet(s.iam.SignIns.WithKey(t.Context(), key, iam.Secret{}))(t)
	s.keys = aws.Credentials{
		AccessKeyID: in.Principal.AccessKeyID, SecretAccessKey: in.Secret.Reveal(),
		SessionToken: in.SessionToken.Reveal(),
	}
	client, guest := s.open("/openSerialConsole")
	testutil.Must(t, s.iam.SetAccessKey(t.Context(), key.AccessKeyID, false))
	guest.Close() // has the session checked at once
	wantClose(t, client, websocket.StatusGoingAway, connect.Withdrawn)
}

func TestShutdownEndsTheSession(t *testing.T) {
	s := start(t, httpd.Limits{})
	client, _ := s.open("/openSerialConsole")
	var stopping sync.WaitGroup
	stopping.Go(func() { _ = s.http.Shutdown(t.Context()) })
	wantClose(t, client, websocket.StatusGoingAway, connect.Shutdown)
	stopping.Wait()
}

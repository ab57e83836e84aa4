package server_test

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/gofiber/fiber/v2"
	"github.com/pquerna/otp/totp"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awsapi/instanceconnect"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/connect"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/oidc"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// echoGuests stands for instances that run, and whose guests send back what they get. Simulated instances have no
// guests.
type echoGuests struct{ connect.Hosts }

func (echoGuests) ARN(account, kind, id string) string {
	return "arn:aws:ec2:r:" + account + ":" + kind + "/" + id
}

func (echoGuests) Describe(context.Context, string, []ec2policy.Resource) error { return nil }

func (echoGuests) Instance(_ context.Context, account, id string) (*records.Instance, error) {
	return &records.Instance{ID: id, Account: account, State: records.Running}, nil
}

func (echoGuests) Connect(context.Context, connect.Guest, uint16) (io.ReadWriteCloser, error) {
	near, far := net.Pipe()
	go func() { _, _ = io.Copy(far, far) }()
	return near, nil
}

// serveEchoGuests serves EC2 Instance Connect with the identities of the server, and returns its address.
func (s *cloud) serveEchoGuests() string {
	t, guests := s.t, echoGuests{}
	front := testutil.MustGet(instanceconnect.New(awshttp.Config{IAM: s.IAM(), Region: "us-east-1"}, guests,
		connect.NewService(guests, guests)))(t)
	h := testutil.MustGet(httpd.New(httpd.Config{
		Broken:  func(*fasthttp.RequestCtx, httpd.Fault) {},
		Handler: func(c *fiber.Ctx) error { front.Handle(c.Context(), nil, false); return nil },
	}))(t)
	l := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	var serving sync.WaitGroup
	serving.Go(func() { _ = h.Serve(l) })
	t.Cleanup(func() { _ = h.Shutdown(context.Background()); serving.Wait() })
	return l.Addr().String()
}

// startProvider starts an identity provider that takes the nonce of a sign-in as its authorization code.
func startProvider(t *testing.T) (issuer string, idToken func(nonce string) string) {
	key := testutil.MustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	idToken = func(nonce string) string {
		return oidctest.SignIDToken(key, "one", "ES256", fmt.Sprintf(`{"iss":%q,"aud":"console","sub":"ann",`+
			`"nonce":%q,"exp":%d}`, server.URL, nonce, time.Now().Unix()+3600))
	}
	keys := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "one",
		Algorithm: "ES256"}}}
	keys.SetIssuer(server.URL)
	mux.Handle("/", keys)
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{"id_token": idToken(r.PostFormValue("code"))})
	})
	return server.URL, idToken
}

// person is an account with a user who has got credentials in every way.
type person struct {
	account, bucket      string
	user, role, provider iam.Holder
	credentials          map[string]iam.Credential
}

const (
	password     = "First-password-1"
	transferSize = 1 << 20
)

func (s *cloud) newPerson(name, issuer string, idToken func(string) string) *person {
	t, ctx, id := s.t, s.t.Context(), s.IAM()
	root := &resident{Client: s.connect(name), t: t}
	account := testutil.MustGet(s.admin.CreateAccount(ctx, adminapi.NewAccount{
		Name: name, AccessKeyID: root.Target.Access, SecretAccessKey: root.Target.Secret,
	}))(t).AccountID
	root.must(tenant.REST("s3", "PUT", "/"+name, nil))
	root.must(tenant.REST("s3", "PUT", "/"+name+"/large", make([]byte, transferSize)))
	user, key, err := id.CreateUser(ctx, "ann", iam.CreateUserOptions{AccountID: account})
	testutil.Must(t, err)
	provider := testutil.MustGet(id.CreateProvider(ctx, account, oidc.Provider{URL: issuer,
		ClientIDs: []string{"console"}},
		[]iam.Tag{{Key: iam.ConsoleClientTag, Value: "console"}}))(t)
	role := testutil.MustGet(id.CreateRole(ctx, account, "ops", fmt.Appendf(nil, `{"Statement":{"Effect":"Allow",`+
		`"Action":"sts:*","Principal":{"AWS":%q,"Federated":%q,"Service":"ec2.amazonaws.com"}}}`, account, provider.ARN),
		iam.RoleOptions{}))(t)
	const everything = `{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`
	testutil.Must(t, errors.Join(id.PutPolicy(ctx, user.Holder(), "all", []byte(everything)),
		id.PutPolicy(ctx, role.Holder(), "all", []byte(everything)),
		id.SetLogin(ctx, user.Holder(), iam.Login{Create: true, Password: iam.NewSecret(password)})))

	all := map[string]iam.Credential{"key": testutil.MustGet(id.Secret(ctx, key.ID))(t)}
	who, none := all["key"].Principal, iam.Secret{}
	must := func(c iam.Credential, err error) iam.Credential { t.Helper(); return testutil.MustGet(c, err)(t) }
	assumption := func(by iam.Principal) iam.AssumeRole {
		return iam.AssumeRole{Principal: by, Role: role.ARN, Session: "ann", Seconds: 3600}
	}
	withPassword := func(code iam.Secret) iam.Credential {
		c, _, err := id.SignIns.WithPassword(ctx, iam.PasswordSignIn{
			Account: account, User: "ann", Password: iam.NewSecret(password), Code: code,
		})
		return must(c, err)
	}
	all["token"] = must(id.Sessions.SessionToken(ctx, who, 3600, iam.Code{}))
	all["federated"] = must(id.Sessions.FederationToken(ctx, who, "fed", 3600, iam.SessionOptions{Policy: everything},
		nil))
	all["role"] = must(id.Sessions.AssumeRole(ctx, assumption(who)))
	all["instance"] = must(id.AssumeServiceRole(ctx,
		iam.ServiceRole{Service: "ec2.amazonaws.com", Account: account, Role: role.ARN, Session: "i-1"}))
	all["key-sign-in"] = must(id.SignIns.WithKey(ctx, who, none))
	all["link"] = must(id.SignIns.WithLink(ctx, testutil.MustGet(id.SignIns.CreateLink(ctx, who))(t), none))
	all["password"] = withPassword(none)
	all["switched"] = must(id.Sessions.AssumeRole(ctx, assumption(all["password"].Principal)))

	login := iam.TokenRequest{ClientID: iam.CrossDeviceClient, Verifier: iam.NewSecret("verifier")}
	login.Code = testutil.MustGet(id.SignIns.Authorize(ctx, all["password"].Principal, "",
		iam.Authorization{ClientID: login.ClientID, Challenge: oidc.Challenge("verifier")}))(t)
	c, _, err := id.SignIns.Token(ctx, login)
	all["aws-login"] = must(c, err)

	c, _, err = id.Sessions.AssumeRoleWithWebIdentity(ctx, assumption(iam.Principal{}), iam.NewSecret(idToken("")))
	all["web-identity"] = must(c, err)
	redirect := testutil.MustGet(id.SignIns.StartWithProvider(ctx, account, "https://console.test/"))(t)
	query := testutil.MustGet(url.Parse(redirect.URL))(t).Query()
	_, identity, _, err := id.SignIns.RolesOfCode(ctx, iam.ProviderResponse{
		Token: redirect.Token, RedirectURI: query.Get("redirect_uri"), State: query.Get("state"),
		Code: iam.NewSecret(query.Get("nonce")),
	})
	testutil.Must(t, err)
	c, _, err = id.SignIns.WithProvider(ctx, identity, role.ARN, nil)
	all["provider"] = must(c, err)

	device := testutil.MustGet(id.MFA.Create(ctx, account, "phone", iam.Options{}))(t)
	code := func(at time.Time) iam.Secret {
		return iam.NewSecret(testutil.MustGet(totp.GenerateCode(device.Seed.Reveal(), at))(t))
	}
	earlier := time.Now().Add(-time.Minute)
	testutil.Must(t, id.MFA.Enable(ctx, user.Holder(), device.ARN, code(earlier), code(earlier.Add(30*time.Second))))
	all["password-mfa"] = withPassword(code(time.Now()))
	all["token-mfa"] = must(id.Sessions.SessionToken(ctx, who, 3600,
		iam.Code{Serial: device.ARN, Token: code(time.Now().Add(30 * time.Second))}))
	return &person{account, name, user.Holder(), role.Holder(), provider.Holder(), all}
}

// connection is an open connection. ended waits for the server to end it, and works uses it to its end.
type connection struct {
	ended func(deadline time.Time) bool
	works func() bool
}

func signer(c iam.Credential, service string) *wire.Signer {
	return &wire.Signer{
		Access: c.Principal.AccessKeyID, Secret: c.Secret.Reveal(), Token: c.SessionToken.Reveal(),
		Region: "us-east-1", Service: service,
	}
}

func openWebSocket(t *testing.T, host, path, instance string, c iam.Credential) connection {
	r := &wire.Request{Method: "GET", Host: host, Path: path, Query: "instanceId=" + instance}
	signer(c, "ec2-instance-connect").SignV4(r, time.Now())
	header := http.Header{}
	for _, f := range r.Headers {
		header.Set(f.Name, f.Value)
	}
	socket, _, err := websocket.Dial(t.Context(), "http://"+host+path+"?"+r.Query,
		&websocket.DialOptions{HTTPHeader: header})
	testutil.Must(t, err)
	// The server waits for the response to its closing message, which only a reader sends.
	result := make(chan error, 1)
	var reading sync.WaitGroup
	reading.Go(func() { _, _, err := socket.Read(t.Context()); result <- err })
	t.Cleanup(func() { _ = socket.CloseNow(); reading.Wait() })
	return connection{
		ended: func(deadline time.Time) bool {
			select {
			case err := <-result:
				return err != nil && strings.Contains(err.Error(), string(connect.Withdrawn))
			case <-time.After(time.Until(deadline)):
				return false
			}
		},
		works: func() bool {
			return socket.Write(t.Context(), websocket.MessageBinary, []byte("x")) == nil && <-result == nil
		},
	}
}

// beginRequest sends the head of a request to S3, over a connection whose buffers hold only a small part of a transfer.
func beginRequest(t *testing.T, r *wire.Request, c iam.Credential) (net.Conn, *bufio.Reader) {
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 16<<10)
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 4<<10)
		})
	}}
	conn := testutil.MustGet(dialer.Dial("tcp", r.Host))(t)
	t.Cleanup(func() { conn.Close() })
	signer(c, "s3").SignV4(r, time.Now())
	testutil.MustGet(conn.Write(r.AppendHead(nil)))(t)
	return conn, bufio.NewReader(conn)
}

func beginUpload(t *testing.T, host, path string, c iam.Credential) connection {
	r := &wire.Request{Method: "PUT", Host: host, Path: path, Body: make([]byte, 32<<10)}
	r.Set("Expect", "100-continue")
	conn, responses := beginRequest(t, r, c)
	if response := testutil.MustGet(http.ReadResponse(responses, nil))(t); response.StatusCode != 100 {
		t.Fatalf("PUT %s: got %s, want 100", path, response.Status)
	}
	testutil.MustGet(conn.Write(r.Body[1:]))(t)
	return connection{
		ended: func(deadline time.Time) bool {
			_ = conn.SetReadDeadline(deadline)
			_, err := responses.ReadByte()
			return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
		},
		works: func() bool {
			_, _ = conn.Write(r.Body[:1])
			reply, err := wire.ReadReply(responses, "PUT")
			return err == nil && reply.Status == 200
		},
	}
}

func beginDownload(t *testing.T, host, path string, c iam.Credential) connection {
	_, responses := beginRequest(t, &wire.Request{Method: "GET", Host: host, Path: path}, c)
	response := testutil.MustGet(http.ReadResponse(responses, nil))(t)
	whole := func() bool {
		n, _ := io.Copy(io.Discard, response.Body)
		return n == transferSize
	}
	// A client sees the end only by reading, so the test asks after an upload with the same credentials has ended.
	return connection{ended: func(time.Time) bool { return !whole() }, works: whole}
}

// beginKeepAlive returns a connection that is idle after a request.
func beginKeepAlive(t *testing.T, host, path string, c iam.Credential) connection {
	r := &wire.Request{Method: "HEAD", Host: host, Path: path}
	conn, responses := beginRequest(t, r, c)
	testutil.MustGet(wire.ReadReply(responses, "HEAD"))(t)
	served := func() bool {
		_, _ = conn.Write(r.AppendHead(nil))
		reply, err := wire.ReadReply(responses, "HEAD")
		return err == nil && reply.Status == 200
	}
	return connection{ended: func(time.Time) bool { return !served() }, works: served}
}

// Every way to get credentials meets every way to end them, with every kind of open connection. Each way to end them
// has an account of its own. The end of a sign-in's time is tested in core/identity/iam, with a simulated clock.
func TestConnectionsEndWithTheirCredentials(t *testing.T) {
	const (
		ofKey      = "key token token-mfa federated key-sign-in link "
		ofPassword = "password password-mfa switched aws-login "
		ofRole     = "role instance web-identity switched provider "
		ofSessions = "token token-mfa federated key-sign-in link " + ofPassword + ofRole
	)
	c := settings(t.TempDir())
	c.EgressAddresses = []string{"127.0.0.0/8"}
	s, ctx := startCloud(t, c), t.Context()
	id := s.IAM()
	key := func(p *person) string { return p.credentials["key"].Principal.AccessKeyID }
	s.crossConnections(t, []ending{
		{"disable-key", ofKey, func(p *person) error { return id.SetAccessKey(ctx, key(p), false) }},
		{"delete-key", ofKey, func(p *person) error { return id.DeleteAccessKey(ctx, key(p)) }},
		{"replace-secret", ofKey, func(p *person) error {
			deleted := id.DeleteAccessKey(ctx, key(p))
			_, err := id.CreateAccessKey(ctx, p.account, "ann", key(p), iam.NewSecret("another-secret"))
			return errors.Join(deleted, err)
		}},
		{"delete-password", ofPassword, func(p *person) error { return id.DeleteLogin(ctx, p.user) }},
		{"change-password", ofPassword, func(p *person) error {
			return id.SetLogin(ctx, p.user, iam.Login{Password: iam.NewSecret("Second-password-2")})
		}},
		{"sign-out", ofPassword + "key-sign-in link provider", func(p *person) (err error) {
			for _, way := range strings.Fields("password password-mfa key-sign-in link provider") {
				err = errors.Join(err, id.SignIns.SignOut(ctx, p.credentials[way].Principal))
			}
			return err
		}},
		{"reset-mfa", "token token-mfa federated key-sign-in link " + ofPassword, func(p *person) error {
			_, err := s.admin.ResetMFA(ctx, adminapi.MFAUser{Name: "ann", AccountID: p.account})
			return err
		}},
		{"delete-role", ofRole, func(p *person) error {
			return errors.Join(id.DeletePolicy(ctx, p.role, "all"), id.Delete(ctx, p.role))
		}},
		{"delete-provider", "provider", func(p *person) error { return id.Delete(ctx, p.provider) }},
		{"close-account", "key " + ofSessions, func(p *person) error {
			_, err := s.admin.SetAccountClosed(ctx, p.account, true)
			return err
		}},
	})
	s.crossConnections(t, []ending{{"rotate-master-key", ofSessions, func(*person) error {
		_, err := s.admin.RotateMasterKey(ctx, adminapi.Rotation{})
		return err
	}}})
}

// ending is a way to end credentials. ends has the ways to get those that it ends.
type ending struct {
	name, ends string
	do         func(*person) error
}

func (s *cloud) crossConnections(t *testing.T, endings []ending) {
	const limit = 10 * time.Second // promised by docs/reference/sign-in.md
	endpoint, guests := strings.TrimPrefix(s.Info().Endpoint, "http://"), s.serveEchoGuests()
	issuer, idToken := startProvider(t)
	var people []*person
	for _, e := range endings {
		people = append(people, s.newPerson(e.name, issuer, idToken))
	}
	kinds := []string{"tunnel", "serial console", "upload", "download", "idle connection"}
	open := map[[2]string][]connection{} // by ending and way, in the order of kinds
	for i, p := range people {
		for way, c := range p.credentials {
			open[[2]string{endings[i].name, way}] = []connection{
				openWebSocket(t, guests, "/openTunnel", "i-"+way, c),
				openWebSocket(t, guests, "/openSerialConsole", "i-"+way, c),
				beginUpload(t, endpoint, "/"+p.bucket+"/"+way, c),
				beginDownload(t, endpoint, "/"+p.bucket+"/large", c),
				beginKeepAlive(t, endpoint, "/"+p.bucket, c),
			}
		}
	}
	for i, e := range endings {
		testutil.Must(t, e.do(people[i]))
	}
	deadline := time.Now().Add(limit)
	each := func(ended bool, check func(e ending, way, kind string, c connection)) {
		for i, e := range endings {
			for way := range people[i].credentials {
				for k, c := range open[[2]string{e.name, way}] {
					if slices.Contains(strings.Fields(e.ends), way) == ended {
						check(e, way, kinds[k], c)
					}
				}
			}
		}
	}
	for _, some := range [][]string{kinds[:3], kinds[3:]} {
		each(true, func(e ending, way, kind string, c connection) {
			if slices.Contains(some, kind) && !c.ended(deadline) {
				t.Fatalf("%s: the %s of %q is still open after %v", e.name, kind, way, limit)
			}
		})
	}
	each(false, func(e ending, way, kind string, c connection) {
		if !c.works() {
			t.Errorf("%s has ended the %s of %q, want it to go on", e.name, kind, way)
		}
	})
}

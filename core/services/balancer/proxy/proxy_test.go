package proxy

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/ed25519"
	crand "crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// rig is a proxy on loopback, with one listener that forwards to the group "one".
type rig struct {
	*Proxy
	Config
	t        *testing.T
	listener *balancer.Listener
	client   *http.Client
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	// An address of its own, on which the port stays free.
	node := netip.AddrFrom4([4]byte{127, 1 + rand.N[byte](250), rand.N[byte](250), 1 + rand.N[byte](250)})
	r := &rig{Proxy: New(), t: t, listener: &balancer.Listener{Protocol: balancer.HTTP, Port: 18765,
		Rules: []*balancer.Rule{{Action: balancer.Action{Forward: []balancer.WeightedGroup{{Group: "one",
			Weight: 1}}}}}}}
	r.Config = Config{Nodes: []Node{{Addr: node}}, Groups: map[string]*Group{}, Balancer: &balancer.Balancer{
		ID: "app/web/1", Type: balancer.Application, Listeners: []*balancer.Listener{r.listener},
		Attributes: balancer.Attributes{IdleSeconds: 60, HTTP2: true},
	}}
	r.client = &http.Client{Transport: &http.Transport{TLSClientConfig: targetTLS(), ForceAttemptHTTP2: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	t.Cleanup(r.Close)
	return r
}

// add starts a target. Without a handler, the target responds with its name.
func (r *rig) add(group, name string, handler http.HandlerFunc) *httptest.Server {
	if handler == nil {
		handler = func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) }
	}
	s := httptest.NewUnstartedServer(handler)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	r.t.Cleanup(s.Close)
	r.register(group, name, s.Listener.Addr())
	return s
}

func (r *rig) register(group, name string, a net.Addr) {
	if r.Groups[group] == nil {
		r.Groups[group] = &Group{TargetGroup: balancer.TargetGroup{ID: group, Protocol: balancer.HTTP,
			Check: balancer.HealthCheck{Protocol: balancer.TCP, IntervalSeconds: 300, TimeoutSeconds: 30, Healthy: 2,
				Unhealthy: 2}}}
	}
	at := netip.MustParseAddrPort(a.String())
	m := Member{Key: name, Addr: at.Addr(), From: at.Addr(), Result: Result{Healthy: true}}
	m.Port, m.Registered = int(at.Port()), time.Now()
	r.Groups[group].Members = append(r.Groups[group].Members, m)
}

func (r *rig) apply() {
	var copied Config
	testutil.Must(r.t, json.Unmarshal(testutil.MustGet(json.Marshal(r.Config))(r.t), &copied))
	testutil.Must(r.t, r.Configure(&copied))
}

func (r *rig) address() string { return fmt.Sprint(r.Nodes[0].Addr, ":", r.listener.Port) }

// get returns the body of a success, or else the status and the location. headers are pairs of names and values.
func (r *rig) get(path string, headers ...string) string {
	request, _ := http.NewRequest("GET", scheme(r.listener.Protocol)+"://"+r.address()+path, nil)
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	request.Host = request.Header.Get("Host")
	response, err := r.client.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return either(response.StatusCode == 200, string(body),
		fmt.Sprint(response.StatusCode, response.Header.Get("Location")))
}

func (r *rig) expect(want, path string, headers ...string) {
	r.t.Helper()
	if got := r.get(path, headers...); got != want {
		r.t.Errorf("GET %.50s with %.50q gave %q, want %q", path, headers, got, want)
	}
}

func (r *rig) spread(n int) map[string]int {
	got := map[string]int{}
	for range n {
		got[r.get("/")]++
	}
	return got
}

func (r *rig) expectSpread(n int, want string) {
	r.t.Helper()
	if got := fmt.Sprint(r.spread(n)); got != "map["+want+"]" {
		r.t.Errorf("%d requests gave %s, want %s", n, got, want)
	}
}

func TestRules(t *testing.T) {
	r := newRig(t)
	r.add("one", "default", nil)
	rule := func(name string, conditions ...balancer.Condition) *balancer.Rule {
		return &balancer.Rule{Conditions: conditions,
			Action: balancer.Action{Response: &balancer.FixedResponse{Status: 200, Body: name}}}
	}
	is := func(field string, values ...string) balancer.Condition {
		return balancer.Condition{Field: field, Header: "x-color", Values: values}
	}
	moved := rule("", is(balancer.FieldPath, "/old*"))
	moved.Action = balancer.Action{Redirect: &balancer.Redirect{
		Protocol: "HTTPS", Host: "#{host}", Port: "443", Path: "/new/#{path}", Query: "#{query}", Status: 301}}
	r.listener.Rules = []*balancer.Rule{
		rule("far", is(balancer.FieldSourceIP, "10.0.0.0/8")), rule("post", is(balancer.FieldMethod, "POST")),
		rule("both", is(balancer.FieldHost, "*.example.com"), is(balancer.FieldPath, "/a?c")),
		rule("admin", is(balancer.FieldPath, "/x", "/admin/*"), is(balancer.FieldSourceIP, "127.0.0.0/8")),
		rule("color", is(balancer.FieldHeader, "b*e")), moved,
		rule("query", balancer.Condition{Field: balancer.FieldQuery, Query: []balancer.Pair{{Key: "v", Value: `2\*`}}}),
		r.listener.Rules[0],
	}
	r.apply()
	r.expect("both", "/abc", "Host", "WWW.example.com.:80")
	r.expect("default", "/abc", "Host", "example.com")
	r.expect("default", "/Abc", "Host", "www.example.com")
	for _, path := range []string{"/admin/", "/./admin/x", "//admin/x", "/%61dmin/x", "/admin/."} {
		r.expect("admin", path)
	}
	r.expect("color", "/", "X-Color", "Beige")
	r.expect("default", "/?v=22", "X-Color", "blues")
	r.expect("query", "/?a=1&V=2%2A")
	r.expect("301https://h:443/new/old%20?q=1", "/old%20?q=1", "Host", "h:80")
}

func TestHeadersForTheTarget(t *testing.T) {
	r := newRig(t)
	r.add("one", "a", func(w http.ResponseWriter, in *http.Request) {
		h := in.Header
		fmt.Fprintln(w, in.Host, in.RequestURI, h[forwardedFor], h["X-Forwarded-Proto"], h["A_b"], h["Upgrade"],
			h.Get(traceID)[:7])
	})
	sent := []string{"Host", "h", forwardedFor, "1.1.1.1", "X-Forwarded-Proto", "https", "A_b", "c", "Upgrade", "h2c",
		"Connection", "Upgrade, X-Forwarded-Proto"}
	r.apply()
	r.expect("h:18765 /a%2Fb?c;d [1.1.1.1, 127.0.0.1] [http] [c] [] Root=1-\n", "/a%2Fb?c;d", sent...)
	a := &r.Balancer.Attributes
	a.PreserveHost, a.DropInvalidHeaders, a.ForwardedFor = true, true, "remove"
	r.apply()
	r.expect("h / [] [http] [] [] Root=1-\n", "/", sent...)
}

func TestWeightsAndStickiness(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"one a", "one b", "two c", "two d", "off e"} {
		r.add(name[:3], name[4:], nil)
	}
	action := &r.listener.Rules[0].Action
	action.Forward = []balancer.WeightedGroup{{Group: "one", Weight: 1}, {Group: "off"}, {Group: "two", Weight: 4}}
	r.apply()
	if got := r.spread(500); len(got) != 4 || got["a"]+got["b"] < 45 || got["a"]+got["b"] > 160 {
		t.Errorf("weights of 1, 0 and 4 gave %v", got)
	}
	for _, g := range r.Groups {
		g.Stickiness = balancer.Stickiness{Enabled: true, Type: balancer.BalancerCookie, Seconds: 600}
	}
	action.StickySeconds, r.client.Jar = 600, testutil.MustGet(cookiejar.New(nil))(t)
	r.apply()
	first := r.get("/")
	r.expectSpread(40, first+":40")
	k := int(first[0] - 'a')
	r.Groups[either(k < 2, "one", "two")].Members[k%2].DrainUntil = time.Now()
	r.apply()
	r.expectSpread(40, string(rune('a'+(k^1)))+":40")
}

func TestStickinessBeginsWithTheCookieOfTheApplication(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"a", "b"} {
		r.add("one", name, func(w http.ResponseWriter, in *http.Request) {
			if in.URL.Path != "/" {
				w.Header().Set("Set-Cookie", "id=1; Max-Age="+in.URL.Path[1:])
			}
			io.WriteString(w, name)
		})
	}
	r.Groups["one"].Stickiness = balancer.Stickiness{Enabled: true, Type: balancer.AppCookie, Cookie: "id"}
	r.client.Jar = testutil.MustGet(cookiejar.New(nil))(t)
	r.apply()
	r.expectSpread(4, "a:2 b:2")
	r.expectSpread(4, r.get("/600")+":4")
	r.get("/0")
	r.expectSpread(4, "a:2 b:2")
}

func TestHealthDecidesWhoGetsRequests(t *testing.T) {
	r := newRig(t)
	var sick [2]atomic.Bool
	for k, name := range []string{"a", "b"} {
		r.add("one", name, func(w http.ResponseWriter, in *http.Request) {
			w.WriteHeader(either(in.RequestURI == "/up?1" && sick[k].Load(), 500, 200))
			io.WriteString(w, name)
		})
	}
	c := &r.Groups["one"].Check
	c.Protocol, c.Path, c.Codes, c.IntervalSeconds = balancer.HTTP, "/up?1", "200-299", 1
	await := func(name string, want Result) {
		testutil.Eventually(t, fmt.Sprint(name, want), func() bool { return r.Status().Results[name] == want })
	}
	sick[0].Store(true)
	r.apply()
	await("a", Result{Failure: CodeMismatch, Status: 500})
	r.expectSpread(4, "b:4")
	sick[1].Store(true)
	await("b", Result{Failure: CodeMismatch, Status: 500})
	r.expectSpread(4, "a:2 b:2")
	sick[0].Store(false)
	await("a", Result{Healthy: true})
	r.expectSpread(4, "a:4")
}

func TestRequestGoesToAnotherTargetIfTheFirstRefuses(t *testing.T) {
	r := newRig(t)
	r.register("one", "dead", &net.TCPAddr{IP: r.Nodes[0].Addr.AsSlice(), Port: 1})
	r.apply()
	r.expect("502", "/")
	r.add("one", "a", func(w http.ResponseWriter, in *http.Request) { io.Copy(w, in.Body) })
	r.apply()
	for range 4 {
		response := testutil.MustGet(r.client.Post("http://"+r.address(), "", strings.NewReader("body")))(t)
		if got := testutil.MustGet(io.ReadAll(response.Body))(t); string(got) != "body" {
			t.Errorf("POST gave %q, want its body", got)
		}
	}
}

func TestOpenRequestsLastUntilDrainingEnds(t *testing.T) {
	r, arrived, proceed, done := newRig(t), make(chan bool), make(chan bool), make(chan string)
	r.add("one", "a", func(w http.ResponseWriter, in *http.Request) {
		arrived <- true
		select {
		case <-proceed:
			io.WriteString(w, "a")
		case <-in.Context().Done():
		}
	})
	r.apply()
	for range 2 {
		go func() { done <- r.get("/") }()
		<-arrived
	}
	g := r.Groups["one"]
	r.add("one", "b", nil)
	g.LeastOutstanding = true
	r.apply()
	r.expectSpread(4, "b:4")
	g.Members[0].DrainUntil, g.LeastOutstanding = time.Now(), false
	r.apply()
	r.expectSpread(4, "b:4")
	proceed <- true
	during := <-done
	g.Members = nil
	r.apply()
	if after := <-done; during != "a" || after != "502" {
		t.Errorf("open requests gave %q during draining and %q at its end, want a and 502", during, after)
	}
	r.expect("503", "/")
}

func TestChangesLoseNoRequest(t *testing.T) {
	r := newRig(t)
	r.add("one", "a", nil)
	r.add("two", "b", nil)
	r.apply()
	var clients sync.WaitGroup
	var served atomic.Int64
	for range 4 {
		clients.Go(func() {
			for served.Add(1) < 1000 {
				if got := r.get("/"); len(got) != 1 {
					t.Errorf("a request gave %q", got)
				}
			}
		})
	}
	for k, groups := 0, r.Groups; served.Load() < 1000; k++ {
		id := either(k%2 == 0, "one", "two")
		r.Groups, r.listener.Rules[0].Action.Forward[0].Group = map[string]*Group{id: groups[id]}, id
		r.apply()
		r.get("/")
	}
	clients.Wait()
}

func (r *rig) secure(protocol balancer.Protocol, names ...string) {
	r.Keys = map[string]KeyPair{}
	for _, name := range names {
		public, key, _ := ed25519.GenerateKey(nil)
		c := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
		encode := func(kind string, der []byte) string {
			return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
		}
		r.Keys[name] = KeyPair{encode("CERTIFICATE",
			testutil.MustGet(x509.CreateCertificate(crand.Reader, c, c, public, key))(r.t)),
			encode("PRIVATE KEY", testutil.MustGet(x509.MarshalPKCS8PrivateKey(key))(r.t))}
	}
	r.listener.Protocol, r.listener.Certificate, r.listener.SNICertificates = protocol, names[0], names[1:]
}

func TestTLSAndHTTP2(t *testing.T) {
	r := newRig(t)
	r.add("one", "a", func(w http.ResponseWriter, in *http.Request) { io.WriteString(w, in.Proto) })
	r.secure(balancer.HTTPS, "default.test", "*.a.test", "www.a.test")
	r.Groups["one"].HTTP2, r.listener.TLS.MinVersion = true, tls.VersionTLS13
	r.apply()
	r.expect("HTTP/2.0", "/")
	for name, want := range map[string]string{"": "default.test", "b.test": "default.test", "x.a.test": "*.a.test",
		"www.a.test": "www.a.test"} {
		s := testutil.MustGet(tls.Dial("tcp", r.address(),
			&tls.Config{ServerName: name, InsecureSkipVerify: true, NextProtos: []string{"h2"}}))(t).ConnectionState()
		if got := s.PeerCertificates[0].DNSNames[0]; got != want || s.NegotiatedProtocol != "h2" {
			t.Errorf("%q got %s and %q, want %s and h2", name, got, s.NegotiatedProtocol, want)
		}
	}
	if _, err := tls.Dial("tcp", r.address(),
		&tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}); err == nil {
		t.Error("TLS 1.2 was accepted against the policy")
	}
}

func TestWebSocketOutlastsAChangeAndEndsWhenIdle(t *testing.T) {
	r := newRig(t)
	r.add("one", "a", func(w http.ResponseWriter, in *http.Request) {
		if c, err := websocket.Accept(w, in, nil); err == nil {
			stream := websocket.NetConn(t.Context(), c, websocket.MessageText)
			io.Copy(stream, stream)
		}
	})
	r.apply()
	c, _, err := websocket.Dial(t.Context(), "ws://"+r.address(), nil)
	testutil.Must(t, err)
	r.apply()
	testutil.Must(t, c.Write(t.Context(), websocket.MessageText, []byte("hello")))
	if _, got, err := c.Read(t.Context()); string(got) != "hello" {
		t.Fatalf("the echo is %q, %v", got, err)
	}
	r.Balancer.Attributes.IdleSeconds = 1
	r.apply()
	testutil.Eventually(t, "idle connections end",
		func() bool { return r.clients.open.Load()+r.upstream.open.Load() == 0 })
}

func TestStreamsWithTheProxyProtocol(t *testing.T) {
	r, l := newRig(t), testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer l.Close()
	go func() { // responds only after the end of the request
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			all, _ := io.ReadAll(c)
			c.Write(all)
			c.Close()
		}
	}()
	r.register("one", "a", l.Addr())
	r.secure(balancer.TLS, "a.test")
	expect := func(header func(port int) string) {
		r.apply()
		c := testutil.MustGet(tls.Dial("tcp", r.address(), targetTLS()))(t)
		io.WriteString(c, "data")
		testutil.Must(t, c.CloseWrite())
		got, want := testutil.MustGet(io.ReadAll(c))(t), header(c.LocalAddr().(*net.TCPAddr).Port)+"data"
		if string(got) != want {
			t.Errorf("the target got %q, want %q", got, want)
		}
	}
	r.Balancer.Type, r.Groups["one"].ProxyProtocol = balancer.Network, true
	expect(func(port int) string {
		digits := fmt.Sprintf("0d0a0d0a000d0a515549540a2111000c7f000001%x%04x494d", r.Nodes[0].Addr.As4(), port)
		return string(testutil.MustGet(hex.DecodeString(digits))(t))
	})
	r.Balancer.Type, r.Balancer.ID, r.Groups["one"].ProxyProtocol = balancer.Classic, "one", false
	r.listener.Backend = &balancer.Backend{Protocol: balancer.TCP, Port: l.Addr().(*net.TCPAddr).Port,
		ProxyProtocol: true}
	expect(func(port int) string {
		return fmt.Sprintf("PROXY TCP4 127.0.0.1 %s %d 18765\r\n", r.Nodes[0].Addr, port)
	})
}

func TestBadRequestsReachNoTarget(t *testing.T) {
	r := newRig(t)
	r.add("one", "a", func(_ http.ResponseWriter, in *http.Request) {
		<-in.Context().Done()
		if in.URL.Path != "/slow" {
			t.Errorf("the target got %s %.50s", in.Method, in.URL)
		}
	})
	r.apply()
	r.listener.Rules[0].Action.Response = &balancer.FixedResponse{Status: 200, Body: "fixed"}
	r.apply()
	for range maxLongHeaders + 1 { // a finished header frees its place
		r.expect("fixed", "/", "Cookie", strings.Repeat("a", 10<<10), "Connection", "close")
	}
	r.listener.Rules[0].Action.Response = nil
	r.apply()
	const get = "GET / HTTP/1.1\r\n"
	for request, want := range map[string]int{
		"\x00\x01": 400, "CONNECT a:1 HTTP/1.1": 400, "GET a:b HTTP/1.1": 400, "TRACE / HTTP/1.1": 405,
		get + "Content-Length: 1\r\nContent-Length: 2": 400, get + "Transfer-Encoding : chunked": 400,
		get + "Transfer-Encoding: xchunked": 501, get + "A: " + strings.Repeat("a", 80<<10): 431,
		"GET /" + strings.Repeat("a", 20<<10) + " HTTP/1.1":        414,
		get + "X-Forwarded-For: " + strings.Repeat("1.1.1.1,", 31): 463,
	} {
		c := testutil.MustGet(net.Dial("tcp", r.address()))(t)
		io.WriteString(c, request+"\r\nHost: h\r\n\r\n")
		if got := testutil.MustGet(http.ReadResponse(bufio.NewReader(c), nil))(t).StatusCode; got != want {
			t.Errorf("%.60q gave %d, want %d", request, got, want)
		}
	}
	r.Balancer.Attributes.IdleSeconds = 1
	r.apply()
	r.expect("504", "/slow")
}

func TestRequestsAreCountedAndLogged(t *testing.T) {
	r := newRig(t)
	r.add("one", "a", nil)
	r.Balancer.Attributes.AccessLog.Enabled = true
	r.apply()
	r.expect("a", "/p?q", "Host", "h", "User-Agent", `a" "forged\`)
	if f := r.Collect()["one"]; f.Counts[Requests] != 1 || f.Counts[Target2XX] != 1 || len(f.Latency) != 1 {
		t.Errorf("the metrics of one request are %v", f)
	}
	r.rotateLogs(true)
	file := r.nextLog(0)
	got := testutil.MustGet(io.ReadAll(testutil.MustGet(gzip.NewReader(bytes.NewReader(file.Body)))(t)))(t)
	want := `^http \S+Z app/web/1 (127.0.0.1:\d+ ){2}(\d+\.\d{3} ){3}200 200 \d+ \d+ "GET http://h:18765/p\?q HTTP/1.1" ` +
		`"[^"]+" - - arn:\S+:one "Root=\S+" "-" "-" 0 \S+Z "forward" "-" "-" "127\S+" "200" "-" "-" -\n$`
	if !regexp.MustCompile(want).Match(got) || r.nextLog(0) != file || r.nextLog(file.ID) != nil {
		t.Errorf("the log is %s, want %s, and the file kept until it is delivered", got, want)
	}
}

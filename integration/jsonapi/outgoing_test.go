package jsonapi

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

func startServer(t *testing.T, args ...string) *harness.Server {
	t.Parallel()
	return harness.Start(t, harness.Options{Args: args})
}

// client calls the server as the root of an account.
type client struct {
	*tenant.Client
	t *testing.T
}

func newClient(t *testing.T, target wire.Target) client {
	c := client{&tenant.Client{Target: target}, t}
	t.Cleanup(c.Close)
	return c
}

func (c client) must(call tenant.Call) tenant.Body {
	c.t.Helper()
	return testutil.MustGet(c.Do(call))(c.t)
}

func route53(path, action, members string, args ...any) tenant.Call {
	return tenant.REST("route53", "POST", "/2013-04-01"+path,
		fmt.Appendf(nil, "<%sRequest>%s</%[1]sRequest>", action, fmt.Sprintf(members, args...)))
}

func (c client) subscription(endpoint, params string) tenant.Call {
	topic := c.must(tenant.Query("sns", "CreateTopic", "Name=t")).Text("TopicArn")
	return tenant.Query("sns", "Subscribe", "TopicArn=%s&Protocol=http&Endpoint=%s%s", topic, endpoint, params)
}

// countRequests starts a web server, and returns its URL and the number of its requests.
func countRequests(t *testing.T, handle http.HandlerFunc) (string, *atomic.Int64) {
	count := new(atomic.Int64)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		count.Add(1)
		handle(w, r)
	}))
	t.Cleanup(web.Close)
	return web.URL, count
}

func TestEgressRuleAppliesOnlyToItsPortPurposeAndAccount(t *testing.T) {
	endpoint, requests := countRequests(t, func(http.ResponseWriter, *http.Request) {})
	port := testutil.MustGet(url.Parse(endpoint))(t).Port()
	s := startServer(t)
	keys := tenant.Body(strings.ReplaceAll(testutil.MustGet(s.CLI("admin", "account", "create", "named"))(t), " ", ""))
	s.SetEnv("AUREOLE_EGRESS_ADDRESSES",
		"127.0.0.1/32;port="+port+";purpose=subscriber;account="+keys.Text("account"))
	testutil.Must(t, s.Stop(t.Context()))
	testutil.Must(t, s.Start())
	named, other := newClient(t, s.Target()), newClient(t, s.Target())
	named.Target.Access, named.Target.Secret = keys.Text("accessKey"), keys.Text("secretKey")
	rejected := func(c client, call tenant.Call) {
		t.Helper()
		if reply := testutil.MustGet(c.Send(call))(t); !strings.Contains(string(reply.Body), "--egress-addresses") {
			t.Errorf("%s: got %s, want an error that names the setting", call.Name, reply.Body)
		}
	}
	rejected(other, other.subscription(endpoint, ""))
	rejected(named, named.subscription("http://127.0.0.1:1", ""))
	rejected(named, route53("/healthcheck", "CreateHealthCheck",
		"<CallerReference>r</CallerReference><HealthCheckConfig>"+
			"<Type>HTTP</Type><IPAddress>127.0.0.1</IPAddress><Port>%s</Port></HealthCheckConfig>", port))

	// A name passes the early check. The other account must not get the connection that is then left open.
	named.must(named.subscription("http://localhost:"+port, ""))
	testutil.Eventually(t, "the confirmation", func() bool { return requests.Load() == 1 })
	other.must(other.subscription("http://localhost:"+port, ""))
	time.Sleep(time.Second)
	if got := requests.Load(); got != 1 {
		t.Errorf("the endpoint got %d requests, want only that of the named account", got)
	}
}

func TestWorkThatRunsDuringRepeatedCrashesIsQuarantinedAndReleased(t *testing.T) {
	// The health check is always running when the server dies, because its endpoint never responds.
	endpoint, requests := countRequests(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	s := startServer(t, "--egress-addresses", "127.0.0.1/32")
	c := newClient(t, s.Target())
	account := c.must(tenant.Query("sts", "GetCallerIdentity", "")).Text("Account")
	c.must(route53("/healthcheck", "CreateHealthCheck", "<CallerReference>r</CallerReference><HealthCheckConfig>"+
		"<Type>HTTP</Type><IPAddress>127.0.0.1</IPAddress><Port>%s</Port></HealthCheckConfig>",
		testutil.MustGet(url.Parse(endpoint))(t).Port()))
	awaitProbe := func() { testutil.Eventually(t, "a probe", func() bool { return requests.Swap(0) > 0 }) }
	for range 4 {
		awaitProbe()
		s.Kill()
		testutil.Must(t, s.Start())
	}
	status, _ := s.Command("status").CombinedOutput()
	named := regexp.MustCompile(`item (\w+) of the job dns-health-probes, of account ` + account).FindSubmatch(status)
	if named == nil || requests.Load() > 0 {
		t.Fatalf("after four crashes there were %d more probes, and the status is:\n%s", requests.Load(), status)
	}
	testutil.MustGet(s.CLI("admin", "quarantine", "release", string(named[1])))(t)
	if list := testutil.MustGet(s.CLI("admin", "quarantine", "list"))(t); strings.TrimSpace(list) != "[]" {
		t.Errorf("after the release, the quarantine has %s", list)
	}
	awaitProbe()
}

func TestNewZoneTakesNoNamesFromAServedZone(t *testing.T) {
	const address = "127.0.9.53:15353"
	s := startServer(t, "--dns-listen", address, "--dns-name", "ns.example.test")
	c := newClient(t, s.Target())
	account := c.must(tenant.Query("sts", "GetCallerIdentity", "")).Text("Account")
	testutil.MustGet(s.CLI("admin", "domain", "grant", "shop.test", account))(t)
	const name = "login.app.eu.shop.test."
	put := func(zone, name, kind, value string) {
		c.must(route53(zone+"/rrset", "ChangeResourceRecordSets",
			"<ChangeBatch><Changes><Change><Action>UPSERT</Action>"+
				"<ResourceRecordSet><Name>%s</Name><Type>%s</Type><TTL>1</TTL><ResourceRecords><ResourceRecord><Value>%s"+
				"</Value></ResourceRecord></ResourceRecords></ResourceRecordSet></Change></Changes></ChangeBatch>",
			name, kind, value))
	}
	create := func(zone, value string) string {
		id := c.must(route53("/hostedzone", "CreateHostedZone",
			"<Name>%s</Name><CallerReference>%[1]s</CallerReference>", zone)).Text("Id")
		put(id, name, "A", value)
		return id
	}
	want := func(when, text string) {
		t.Helper()
		got := testutil.MustGet(dns.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), address))(t)
		if !strings.Contains(got.String(), text) {
			t.Errorf("%s: got %s, want %s", when, got, text)
		}
	}
	served := create("eu.shop.test", "192.0.2.1")
	create("shop.test", "192.0.2.2")
	want("below a new parent", "192.0.2.1")
	create(name, "192.0.2.3")
	want("above a new child", "192.0.2.1")
	between := create("app.eu.shop.test", "192.0.2.4")
	put(served, "app.eu.shop.test", "NS", "ns.example.test")
	want("above an older child that was never served", "192.0.2.4")
	put(between, name, "NS", "ns.elsewhere.test.")
	want("after a delegation to other servers", "ns.elsewhere.test.")
	put(between, name, "NS", "NS.example.test")
	want("after a delegation to the child", "192.0.2.3")
}

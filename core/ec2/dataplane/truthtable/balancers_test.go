//go:build system

package truthtable

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/host/agent/balancing"
	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// site is a host that serves load balancers, with a client and further guests.
type site struct {
	agent
	records *balancer.Service
	client  *link.Namespace
	nics    []*nic
	targets []*link.Namespace // the guests of nics
	logs    chan *flowlog.File
	stop    func() // ends the server, as far as the host is concerned
}

func newSite(t testing.TB, guests int) *site {
	w := newWorld(t, rand.New(rand.NewPCG(1, 1)), 1)
	s := &site{agent: agent{world: w}, logs: make(chan *flowlog.File, 10), records: balancer.NewService(balancer.Config{
		Store: w.store, Network: w.nets,
		CheckLogBucket: func(context.Context, *balancer.Balancer, int) error { return nil },
	})}
	v := w.open(w.addVPC(account, 1))
	client := w.guest(v.subnets[2], false)
	for range guests {
		s.nics = append(s.nics, w.guest(v.subnets[1], false))
	}
	s.start()
	t.Cleanup(func() {
		s.stop()
		h := testutil.MustGet(netfw.Open(context.Background(), netfw.Config{}))(t)
		testutil.MustGet(h.Sweep(context.Background()))(t)
		testutil.Must(t, h.Close())
	})
	s.client = s.boot(client)
	for _, n := range s.nics {
		s.targets = append(s.targets, s.boot(n))
	}
	return s
}

func (s *site) start() {
	ctx, cancel := context.WithCancel(s.t.Context())
	var c *balancing.Controller
	s.Host = testutil.MustGet(netfw.Open(ctx, netfw.Config{}))(s.t)
	s.network = hostnet.New(ctx, &s.agent, hostnet.Config{Host: hostName(0), Network: s.nets, Logger: slog.Default(),
		Leaving: func(ctx context.Context) { c.Leaving(ctx) }})
	s.updated = make(chan struct{}, 1)
	c = balancing.New(ctx, balancing.Config{
		Host: hostName(0), Region: "us-east-1", Store: s.store, Network: s.nets, HostNetwork: s.network, Driver: s.Host,
		Deliver: func(_ context.Context, f *flowlog.File) (bool, error) { s.logs <- f; return true, nil },
		Logger:  slog.Default(),
	})
	sub := kv.Subscription{Store: s.store, Logger: slog.Default(), List: c.Adopt,
		Apply: func(_ context.Context, ev kv.Event) error { c.Changed(ev); return nil }}
	testutil.Must(s.t, sub.Start(ctx))
	var instances []string
	for n := range s.guests {
		instances = append(instances, n.instance)
	}
	testutil.Must(s.t, s.network.Join(ctx, instances...))
	var running sync.WaitGroup
	running.Go(func() { controller.RunAll(ctx, s.network.Run, c.Run, sub.Run) })
	s.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		testutil.Must(s.t, s.network.Close())
	})
}

// served is an active balancer, whose port 80 leads to a group with the balancer's name.
type served struct {
	*balancer.Balancer
	private, public netip.Addr
}

func (s *site) update(change func(*balancer.Tx) error) {
	s.t.Helper()
	testutil.Must(s.t, s.records.Update(s.t.Context(), account, change))
}

func (s *site) create(name string, protocol balancer.Protocol, port int, targets ...*nic) (b served) {
	t, v, kind := s.t, s.vpcs[0], balancer.Network
	if protocol.IsHTTP() {
		kind = balancer.Application
	}
	s.update(func(tx *balancer.Tx) error {
		g := testutil.MustGet(tx.NewGroup(name, v.id, protocol, port))(t)
		g.ByIP, g.DrainSeconds, g.CloseAfterDrain = true, 1, kind == balancer.Network
		testutil.MustGet(tx.CreateGroup(g))(t)
		for _, n := range targets {
			testutil.Must(t, tx.Register(g, []balancer.TargetID{{ID: n.primary().String(), Port: port}}))
		}
		b.Balancer = testutil.MustGet(tx.NewBalancer(kind, name, false))(t)
		testutil.Must(t, tx.SetSubnets(b.Balancer, []balancer.Subnet{{ID: v.subnets[0].id}}))
		l := balancer.NewListener()
		l.Protocol, l.Port, l.Rules[0].Action.Forward = protocol, 80, []balancer.WeightedGroup{{Group: g.ID, Weight: 1}}
		b.Groups, b.Listeners = []string{v.groups[0].id}, []*balancer.Listener{l}
		if name == "without-groups" {
			b.Groups = nil
		}
		_, err := tx.CreateBalancer(b.Balancer)
		return err
	})
	f := s.nets.Hosts.Frontend(b.ID)
	testutil.Must(t, s.nets.PlaceFrontend(t.Context(), f, hostName(0)))
	testutil.Eventually(t, "the balancer is active",
		func() bool { return s.nets.Hosts.Frontend(b.ID).Nodes()[0].Serves() })
	a := s.nets.Hosts.Interface(f.Interfaces[0]).Addresses[0]
	return served{b.Balancer, a.Private, a.Public}
}

func (s *site) awaitHealth(b served, want string) {
	testutil.Eventually(s.t, "the targets are "+want, func() bool {
		var got []string
		s.update(func(tx *balancer.Tx) error {
			all, err := tx.Health(testutil.MustGet(tx.GroupNamed(b.Name()))(s.t), nil)
			for _, h := range all {
				got = append(got, h.State)
			}
			return err
		})
		return strings.Join(got, " ") == want
	})
}

func (s *site) delete(b served) {
	s.update(func(tx *balancer.Tx) error {
		return tx.DeleteBalancer(testutil.MustGet(tx.BalancerNamed(b.Name()))(s.t))
	})
	testutil.Eventually(s.t, "the proxy has ended", func() bool { return b.proxies() == "" })
}

// proxies returns the ids of the balancer's processes.
func (b served) proxies() string {
	out, _ := exec.Command("pgrep", "-f", "balancer-proxy "+b.ID).Output()
	return strings.TrimSpace(string(out))
}

func get(c net.Conn) (string, error) {
	c.SetDeadline(time.Now().Add(30 * time.Second))
	io.WriteString(c, "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func TestBalancersOutliveTheServer(t *testing.T) {
	far, s := outside(t), newSite(t, 2)
	serveNames(t, s.targets[0], "a")
	go http.Serve(listenTCP(t, s.targets[0], 80), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.Header.Get("X-Forwarded-For"))
	}))
	web, raw := s.create("web", balancer.HTTP, 80, s.nics...), s.create("raw", balancer.TCPUDP, 8080, s.nics...)
	s.update(func(tx *balancer.Tx) error {
		b, err := tx.BalancerNamed("web")
		b.Attributes.AccessLog = balancer.AccessLog{Enabled: true, Bucket: "logs", Prefix: "p", Minutes: 5}
		return err
	})
	s.awaitHealth(web, "healthy initial")
	s.awaitHealth(raw, "healthy initial")
	kept, stream := dial(t, far, "tcp", web.public, 80), dial(t, far, "tcp", raw.public, 80)
	works := func(when string) {
		t.Helper()
		for _, c := range []net.Conn{kept, dial(t, far, "tcp", web.public, 80)} {
			if got, err := get(c); got != server {
				t.Fatalf("%s: a request gave %q, %v; want the client's address", when, got, err)
			} else if c != kept {
				c.Close()
			}
		}
		expectName(t, when, stream, "a "+server)
		expectName(t, when, dial(t, far, "udp", raw.public, 80), "a "+server)
	}
	works("at first")
	first := web.proxies()
	status := testutil.MustGet(os.ReadFile("/proc/" + first + "/status"))(t)
	if !regexp.MustCompile(`(?s)Uid:\t[1-9].*CapPrm:\t0+\n.*NoNewPrivs:\t1\nSeccomp:\t2`).Match(status) {
		t.Errorf("the proxy is not confined:\n%s", status)
	}
	listenTCP(t, far, 80)
	for _, to := range []string{server + ":80", "10.1.0.2:53"} {
		if s.InBalancer(web.VPC, web.ID, func() error {
			d := net.Dialer{LocalAddr: &net.TCPAddr{IP: web.private.AsSlice()}, Timeout: 100 * time.Millisecond}
			_, err := d.Dial("tcp", to)
			return err
		}) == nil {
			t.Errorf("the proxy's namespace reaches %s", to)
		}
	}
	if got := testutil.MustGet(s.LoadBalancerStats(raw.VPC))(t)[raw.ID]; got.Flows != 2 || got.Active != 2 ||
		got.Bytes == 0 {
		t.Errorf("two flows were counted as %+v", got)
	}

	s.stop()
	works("without a server")
	s.start()
	works("after a restart")
	if found := testutil.MustGet(s.Host.Verify(t.Context()))(t); len(found.Losses) > 0 || web.proxies() != first {
		t.Errorf("the restart has lost %v, or replaced the proxy %s by %s", found.Losses, first, web.proxies())
	}

	s.stop()
	testutil.Must(t, os.Chtimes(testutil.MustGet(os.Executable())(t), time.Now(), time.Now())) // as by an upgrade
	s.start()
	testutil.Eventually(t, "a new proxy has taken over", func() bool {
		kept.Close()
		kept = dial(t, far, "tcp", web.public, 80)
		works("during an upgrade")
		return !strings.Contains(web.proxies(), first)
	})
	testutil.Must(t, syscall.Kill(testutil.MustGet(strconv.Atoi(web.proxies()))(t), syscall.SIGKILL))
	testutil.Eventually(t, "a killed proxy is replaced", func() bool {
		return far.Do(func() (err error) {
			if kept, err = net.Dial("tcp", web.public.String()+":80"); err == nil {
				_, err = get(kept)
			}
			return err
		}) == nil
	})
	works("after the death of a proxy")

	s.update(func(tx *balancer.Tx) error {
		g := testutil.MustGet(tx.GroupNamed("raw"))(t)
		return tx.Deregister(g, []balancer.TargetID{g.Targets[0].TargetID})
	})
	testutil.Eventually(t, "the stream ends with the draining",
		func() bool { return ask(stream, 10*time.Second) == "" })
	s.delete(web)
	s.delete(raw)
	testutil.Eventually(t, "the replaced and the deleted proxy leave their logs",
		func() bool { return len(s.logs) >= 2 })
	want := fmt.Sprintf(`^p/AWSLogs/%s/elasticloadbalancing/us-east-1/[\d/]+/%[1]s_elasticloadbalancing_us-east-1_app.web.%s_\w+Z_%s_\w+.log.gz$`,
		account, path.Base(web.ID), web.private)
	if key := (<-s.logs).Key; !regexp.MustCompile(want).MatchString(key) {
		t.Errorf("a log has the key %s, want %s", key, want)
	}
}

func TestGroupSaysThatTheProxyHidesTheClient(t *testing.T) {
	s := newSite(t, 1)
	go acceptAll(listenTCP(t, s.targets[0], 80), func(c net.Conn) {
		fmt.Fprint(c, c.RemoteAddr().(*net.TCPAddr).IP)
		io.Copy(io.Discard, c)
	})
	b := s.create("raw", balancer.TCP, 80, s.nics...)
	both := func(tx *balancer.Tx) error {
		g, err := tx.GroupNamed("raw")
		g.ProxyProtocol, g.HideClient = true, false
		return err
	}
	s.update(both)
	testutil.Eventually(t, "the target sees the balancer", func() bool {
		return ask(dial(t, s.client, "tcp", b.private, 80), 10*time.Second) == b.private.String()
	})
	if s.records.Update(t.Context(), account, both) == nil {
		t.Error("the group claims to keep the client's address")
	}
}

func TestKernelResetsIdleConnections(t *testing.T) {
	far, s := outside(t), newSite(t, 1)
	serveNames(t, s.targets[0], "a")
	b := s.create("raw", balancer.TCP, 8080, s.nics...)
	s.awaitHealth(b, "healthy")
	all := []net.Conn{dial(t, far, "tcp", b.public, 80), dial(t, s.client, "tcp", b.private, 80)}
	ns := testutil.MustGet(link.OpenNamespace(netfw.NamespaceName("au", b.VPC)))(t)
	defer ns.Close()
	afterIdle := func(seconds uint32) (active int) {
		tracked := testutil.MustGet(ns.Connections(func(c link.Connection) bool { return c.Balancer.IsValid() }))(t)
		for k := range tracked {
			tracked[k].Timeout -= seconds
		}
		testutil.Must(t, link.Track(ns, tracked))
		return testutil.MustGet(s.LoadBalancerStats(b.VPC))(t)[b.ID].Active
	}
	s.update(func(tx *balancer.Tx) error {
		stored, err := tx.BalancerNamed("raw")
		stored.Listeners[0].IdleSeconds = 6000
		return err
	})
	s.stop()
	s.start() // puts the change in force
	if before, after := afterIdle(5000), afterIdle(1001); before != 2 || after != 0 {
		t.Errorf("%d connections are open before the timeout and %d after it, want 2 and 0", before, after)
	}
	for _, c := range all {
		if _, err := get(c); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the idle connection to %s gave %v, want a reset", c.RemoteAddr(), err)
		}
	}
}

package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// Proxy serves one load balancer. It is safe for concurrent use.
type Proxy struct {
	lifetime context.Context
	stop     context.CancelFunc
	work     sync.WaitGroup

	table             atomic.Pointer[table] // nil before the first Config
	clients, upstream connSet
	requests          atomic.Int64
	busy, retired     atomic.Bool
	buffers           bufferPool
	meter             meter
	logs              [balancer.LogKinds]accessLog
	changed           chan struct{} // has a value if the Status has changed

	lookups        chan *Lookup
	pendingLookups sync.Map // keyed by Lookup.ID, a channel for the Reply
	renewals       singleflight.Group

	mu      sync.Mutex
	sockets map[netip.AddrPort]*socket
	targets map[string]*target // keyed by Member.Key
	results map[string]Result  // keyed by Member.Key
}

// table is a Config compiled for routing requests.
type table struct {
	*Config
	idle      time.Duration
	regexes   map[balancer.Pattern]balancer.Regex
	listeners map[int]*listener // keyed by port
	pools     map[string]*pool  // keyed by the ID of the group

	number         int64                     // generation, incremented by each Configure
	authenticating map[string]*balancer.Rule // keyed by ID
	keySets        map[string]*keySet        // keyed by URL
	sessions       *sessionKeys              // nil without OIDC, or without the seed
	// Header name prefixes, in plainName form, that are stripped from client requests.
	reserved []string
}

// New returns a Proxy without listeners. Close it after use.
func New() *Proxy {
	p := &Proxy{changed: make(chan struct{}, 1), sockets: map[netip.AddrPort]*socket{}, results: map[string]Result{}}
	p.lookups = make(chan *Lookup)
	p.lifetime, p.stop = context.WithCancel(context.Background())
	for kind := range p.logs {
		p.logs[kind].kind, p.logs[kind].finished = kind, p.notify
	}
	p.work.Go(func() { p.enforceLimits(p.lifetime) })
	return p
}

// Close ends all connections and health checks.
func (p *Proxy) Close() {
	// An empty configuration closes all sockets and stops all health checks.
	_ = p.Configure(&Config{Balancer: new(balancer.Balancer)})
	p.stop()
	p.upstream.closeIf(func(*conn) bool { return true })
	p.work.Wait()
}

func (p *Proxy) notify() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// Configure puts c in effect, which must not be changed afterwards. If a listener fails, the others work.
func (p *Proxy) Configure(c *Config) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := &table{Config: c, listeners: map[int]*listener{}, pools: map[string]*pool{},
		idle: time.Duration(c.Balancer.Attributes.IdleSeconds) * time.Second}
	if c.Balancer.Type == balancer.Network {
		t.idle = balancer.DefaultIdleSeconds * time.Second
	}
	if t.regexes, err = c.Balancer.Regexes(); err != nil {
		return err
	}
	before, old := p.targets, cmp.Or(p.table.Load(), &table{Config: c})
	t.number, err = old.number+1, t.prepareAuthentication(old)
	p.targets = map[string]*target{}
	for id, g := range c.Groups {
		t.pools[id] = &pool{Group: g, token: token(id)}
		if was := old.pools[id]; was != nil {
			t.pools[id].roundRobin.Store(was.roundRobin.Load())
		}
		for _, m := range g.Members {
			p.targets[m.Key] = p.ensureTarget(before[m.Key], t, g, m)
		}
		p.fill(t, t.pools[id])
	}
	for _, l := range c.Balancer.Listeners {
		// The kernel forwards only IPv4, so a dualstack listener always needs the proxy as well.
		if !c.InKernel(l) || c.Balancer.Dualstack {
			var failed error
			if t.listeners[l.Port], failed = newListener(c, l); failed != nil {
				err = errors.Join(err, fmt.Errorf("port %d: %w", l.Port, failed))
			}
		}
	}
	for kind, settings := range c.Balancer.Attributes.Logs() {
		p.logs[kind].configure(settings)
	}
	p.table.Store(t)
	for key, was := range before {
		if p.targets[key] == nil {
			was.stopChecks()
			delete(p.results, key)
			// A group that the rules no longer name finishes its requests.
			g := c.Groups[was.checker.group]
			if g != nil && (c.Balancer.Type != balancer.Network || g.CloseAfterDrain) {
				was.gone.Store(true)
				p.upstream.closeIf(func(c *conn) bool { return c.owner == was })
			}
		}
	}
	p.upstream.closeIf(func(to *conn) bool { // requests would hang on a connection whose local address has been removed
		from := to.LocalAddr().(*net.TCPAddr).AddrPort().Addr()
		return old.hasAddress(from) && !c.hasAddress(from)
	})
	if c.Balancer.Dualstack {
		p.clients.closeIf(func(client *conn) bool { return !c.admits(remoteAddr(client)) })
	}
	return errors.Join(err, p.ensureSockets(t))
}

// Status holds the health check results and log state that a proxy reports to the server.
type Status struct {
	Results map[string]Result // keyed by Member.Key
	HasLogs bool              // a log file awaits delivery
}

// Status returns the current status.
func (p *Proxy) Status() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Status{maps.Clone(p.results), p.nextLog(0) != nil}
}

// Retire stops accepting connections, which another proxy has begun to do, and asks clients to reconnect after their
// next response. It returns when the last client has left, or when ctx is done.
func (p *Proxy) Retire(ctx context.Context) {
	p.mu.Lock()
	for _, s := range p.sockets {
		_ = s.Close()
	}
	p.mu.Unlock()
	p.retired.Store(true)
	for sleep(ctx, time.Second) && p.clients.open.Load() > 0 {
	}
}

// sleep returns false if ctx is done before the time has passed.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

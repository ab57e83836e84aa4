// Package balancing serves the load balancers that are placed on one host. It gives each a proxy and listeners in the
// kernel, and reports the load balancer's state, the health of its targets, its metrics and its access logs.
//
// It guarantees that a restart interrupts no traffic, that listeners react to target health while the metadata store is
// unreachable, and that nothing is committed unless a state has changed. It keeps only the records of its own load
// balancers. It needs the host's network; without one, load balancers are simulated like the instances. It must not
// depend on the APIs, or how load balancers are placed.
package balancing

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/balancer/proxy"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// storeTimeout bounds a call of the metadata store, so that a lost quorum does not hold up the listeners.
	storeTimeout = 3 * time.Second
	// pause is the shortest time between two reactions to changes of the network, or of a proxy's status.
	pause = 100 * time.Millisecond
)

// Config holds the dependencies and settings of a Controller.
type Config struct {
	Host, Region string
	Store        kv.Store
	Network      *network.Service
	IAM          *iam.Service // decrypts private keys
	Egress       egress.Guard // restricts connections to identity providers
	HostNetwork  *hostnet.Network
	Driver       hostnet.Driver // driver of HostNetwork; nil if the host has no network
	Deliver      flowlog.Deliver
	Recorder     *metric.Recorder // may be nil
	// Group moves a proxy into the control group of its account. It may be nil.
	Group   func(ctx context.Context, account string, pid int) error
	Logger  *slog.Logger
	Metrics *controller.Metrics
}

// Controller serves the load balancers of a host. It is safe for concurrent use.
type Controller struct {
	cfg             Config
	lifetime        context.Context
	balancers, logs *controller.Controller[string]
	watchers        sync.WaitGroup

	mu             sync.Mutex
	served         map[string]*served
	stopCollecting func() // valid while served is not empty
}

// served is a load balancer on this host.
type served struct {
	id, account, vpc string
	proxy            proxy.Client
	stale            atomic.Bool // the records must be reloaded
	watched          atomic.Bool // watchProxy is running, so the proxy has not exited
	records          atomic.Pointer[records]
	rows             atomic.Pointer[map[string]bool] // the keys of the records; nil while they are read
	inForce          atomic.Pointer[state]
	reports          *rate.Limiter // rate limit for health commits, shared per account
	accessLog

	// Only for reconcile.
	configured *proxy.Config
	listeners  []netfw.Listener
	failures   int  // consecutive failures
	looksUp    bool // serveLookups is running

	counted *netfw.LoadBalancerStats // kernel counters at the last collect; nil if unknown
}

// state is a configuration and the health of its targets, by proxy.Member.Key.
type state struct {
	*proxy.Config
	results map[string]proxy.Result
}

// New returns a Controller that works until life is done.
func New(life context.Context, cfg Config) *Controller {
	c := &Controller{cfg: cfg, lifetime: life, served: map[string]*served{}}
	account := func(_ context.Context, id string) (string, error) {
		if s := c.find(id); s != nil {
			return s.account, nil
		}
		return "", nil
	}
	c.balancers = controller.New(controller.Config[string]{
		Name: "balancers", Reconcile: c.reconcile, Workers: 8, Account: account, MaxBackoff: 2 * time.Second,
		Sources: []controller.Source[string]{c.watchNetwork}, Logger: cfg.Logger, Metrics: cfg.Metrics,
	})
	c.logs = controller.New(controller.Config[string]{
		Name: "balancer-logs", Reconcile: c.deliverLogs, Account: account, Logger: cfg.Logger, Metrics: cfg.Metrics,
	})
	return c
}

// Adopt configures the stored listeners in the host's network. Call it before the network is first applied, which would
// otherwise drop their connections.
func (c *Controller) Adopt(ctx context.Context) error {
	for _, f := range c.cfg.Network.Hosts.FrontendsOn(c.cfg.Host) {
		s := c.ensure(f)
		if err := c.load(ctx, s); err != nil {
			return err
		}
		// The kernel's counters predate this process, so the first collection only sets the baseline.
		s.counted = nil
		if s.records.Load() != nil {
			want, _ := c.resolve(s.records.Load(), f, time.Now())
			c.setListeners(s, want)
		}
	}
	return nil
}

// Run serves the load balancers until ctx, which must be the context given to New, is done. The proxies keep running.
func (c *Controller) Run(ctx context.Context) {
	controller.RunTogether(ctx, c.balancers, c.logs)
	c.watchers.Wait()
	for _, s := range c.all() {
		c.forget(s)
	}
}

// Changed handles a control shard commit.
func (c *Controller) Changed(ev kv.Event) {
	row := func(key []byte) {
		if !bytes.HasPrefix(key, []byte("elb.")) {
			return
		}
		for _, s := range c.all() {
			if bytes.Contains(key, []byte(s.account)) && s.mayUse(key) {
				s.stale.Store(true)
				c.balancers.AddNow(s.id)
			}
		}
	}
	for _, p := range ev.Puts {
		row(p.Key)
	}
	for _, key := range ev.Deletes {
		row(key)
	}
}

// EnqueueAll schedules a reconcile of every load balancer. If missed is set, their records are read again.
func (c *Controller) EnqueueAll(missed bool) {
	for _, s := range c.all() {
		// Set stale if missed is true, but never clear it.
		s.stale.CompareAndSwap(false, missed)
		c.balancers.Add(s.id)
	}
}

func (c *Controller) watchNetwork(ctx context.Context, _ *controller.Controller[string]) {
	for {
		changed := c.cfg.Network.Changed()
		for _, f := range c.cfg.Network.Hosts.FrontendsOn(c.cfg.Host) {
			c.ensure(f)
		}
		c.EnqueueAll(false)
		controller.Sleep(ctx, pause)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func (c *Controller) all() []*served {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.served))
}

func (c *Controller) find(id string) *served {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.served[id]
}

func (c *Controller) ensure(f *network.Frontend) *served {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.served) == 0 {
		c.stopCollecting = c.cfg.Recorder.Collect(c.collect)
	}
	if c.served[f.ID] == nil {
		c.served[f.ID] = &served{id: f.ID, account: f.Account, vpc: f.VPC, counted: new(netfw.LoadBalancerStats),
			reports: c.reportsOf(f.Account),
			proxy: proxy.Client{
				Enter:   func(do func() error) error { return c.cfg.Driver.InBalancer(f.VPC, f.ID, do) },
				Logger:  c.cfg.Logger,
				Started: func(ctx context.Context, pid int) { c.moveToCgroup(ctx, f, pid) },
			}}
		c.served[f.ID].stale.Store(true)
	}
	return c.served[f.ID]
}

func (c *Controller) moveToCgroup(ctx context.Context, f *network.Frontend, pid int) {
	if c.cfg.Group == nil {
		return
	}
	if err := c.cfg.Group(ctx, f.Account, pid); err != nil {
		c.cfg.Logger.Warn("cannot charge a load balancer proxy to its account's CPU share", "balancer", f.ID, "err",
			err)
	}
}

func (c *Controller) forget(s *served) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.served, s.id)
	if len(c.served) == 0 {
		c.stopCollecting()
	}
}

// frontend returns nil unless an interface of the load balancer is placed on this host.
func (c *Controller) frontend(id string) *network.Frontend {
	if f := c.cfg.Network.Hosts.Frontend(id); slices.Contains(f.Hosts(), c.cfg.Host) {
		return f
	}
	return nil
}

// reconcile configures a load balancer's proxy and listeners, and reports its state and target health. It releases a
// load balancer that has left the host.
func (c *Controller) reconcile(ctx context.Context, id string) (result controller.Result, _ error) {
	f := c.frontend(id)
	if f == nil {
		return result, c.release(ctx, id)
	}
	s := c.ensure(f)
	loadErr := c.load(ctx, s)
	r := s.records.Load()
	if r == nil {
		return result, loadErr
	}
	want, unusable := c.resolve(r, f, time.Now())
	if len(want.Nodes) == 0 { // deleted just now
		return result, nil
	}
	s.node.CompareAndSwap(nil, &want.Nodes[0].Addr)
	err := errors.Join(c.serve(ctx, s, f, want), r.keyErr)
	if c.frontend(id) == nil { // removed meanwhile, which has enqueued it again
		return result, nil
	}
	// Kill a proxy that does not respond. The retry starts a new one.
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = errors.Join(err, c.cfg.Driver.KillProxies(s.vpc, id))
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	withdrawn, postponed := s.withdrawals(f, want)
	// A failure is shown to the owner only from the third consecutive one.
	if s.failures++; err == nil {
		s.failures, err = 0, c.cfg.Network.ReportFrontend(ctx, f, c.cfg.Host, "", withdrawn)
	} else if s.failures > 2 {
		err = errors.Join(err, c.cfg.Network.ReportFrontend(ctx, f, c.cfg.Host,
			"The host could not fully set up the load balancer. See the host's log for the cause.", nil))
	}
	// Only one of the load balancer's hosts reports target health, and only with fresh results.
	if s.inForce.Load() == want && f.Reporter() == c.cfg.Host {
		later, failed := c.report(ctx, s, r, want, unusable)
		err, postponed = errors.Join(err, failed), postponed || later
	}
	result.AgainAfter = want.nextDrain()
	// The account's rate limit deferred a commit, so retry within a second.
	if postponed {
		result.AgainAfter = min(cmp.Or(result.AgainAfter, time.Second), time.Second)
	}
	return result, errors.Join(loadErr, err)
}

// serve applies a state, and replaces its health check results with the proxy's.
func (c *Controller) serve(ctx context.Context, s *served, f *network.Frontend, want *state) (err error) {
	if c.cfg.Driver == nil {
		c.simulate(want)
		s.inForce.Store(want)
		return nil
	}
	if !s.watched.Load() || !reflect.DeepEqual(s.configured, want.Config) {
		err = errors.Join(c.cfg.HostNetwork.Serve(ctx, f),
			s.proxy.Configure(ctx, want.Config, func() { c.flushProxy(ctx, s) }))
		s.configured = want.Config
		if err != nil {
			s.configured = nil
		}
	}
	if !s.watched.Swap(true) {
		c.watchers.Go(func() { c.watchProxy(s) })
	}
	if !s.looksUp && len(s.records.Load().authenticating) > 0 {
		s.looksUp = true
		c.watchers.Go(func() { c.serveLookups(s) })
	}
	status, statusErr := s.proxy.Status(ctx)
	if statusErr == nil {
		want.results = status.Results
		s.inForce.Store(want)
	} else {
		// Make the next reconcile configure the proxy again.
		s.configured = nil
	}
	if status.HasLogs {
		c.logs.Add(s.id)
	}
	if c.setListeners(s, want) || s.failures > 0 {
		err = errors.Join(err, c.cfg.HostNetwork.Serve(ctx, f))
	}
	return errors.Join(err, statusErr)
}

// setListeners passes the desired kernel listeners to the host network, and reports whether they changed.
func (c *Controller) setListeners(s *served, want *state) bool {
	listeners := want.listeners()
	if reflect.DeepEqual(s.listeners, listeners) {
		return false
	}
	s.listeners = listeners
	c.cfg.HostNetwork.SetListeners(s.vpc, s.id, listeners)
	return true
}

// watchProxy enqueues a load balancer whenever the status of its proxy changes, and when the proxy exits.
func (c *Controller) watchProxy(s *served) {
	for s.proxy.Await(c.lifetime) == nil {
		c.balancers.AddNow(s.id)
		controller.Sleep(c.lifetime, pause)
	}
	controller.Sleep(c.lifetime, pause)
	s.watched.Store(false)
	c.balancers.Add(s.id)
}

// Leaving collects pending data from the proxies whose load balancers are about to be removed from the host's network.
func (c *Controller) Leaving(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, s := range c.all() {
		if c.frontend(s.id) == nil {
			c.flushProxy(ctx, s)
		}
	}
}

// release forgets a load balancer that has been deleted or has moved. The host's network stops its proxy.
func (c *Controller) release(ctx context.Context, id string) error {
	s := c.find(id)
	if s == nil {
		return nil
	}
	s.listeners, s.configured = nil, nil
	c.cfg.HostNetwork.SetListeners(s.vpc, id, nil)
	_ = c.cfg.HostNetwork.Join(ctx) // triggers Leaving; the network retries and logs errors itself
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	err := controller.Idle(ctx, func() error { return c.deliverRescued(ctx, s) })
	if err == nil {
		c.forget(s)
	}
	return err
}

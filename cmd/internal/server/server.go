// Package server connects the parts of the server. It opens them in the order of their dependencies, listens for
// requests, and closes the parts in reverse order.
//
//	data directory -> listeners -> admin API -> node -> store -> identities -> keys -> ring and devices -> objects ->
//	repair -> networks -> instances -> agent of this host -> audit -> front ends -> coordinator
//
// Open returns a server whose parts all work, or an error, and then nothing stays open. Requests are served only after
// that, but the admin API reports the state of the server from the beginning to the end. Run returns when every request
// has ended or its connection was closed, every background task has stopped, and everything is closed. The server also
// starts if a device is missing, as long as there is a quorum for writes, and if the hypervisor is missing, which it
// waits for in the background.
//
// The package only opens, connects and closes. Rules and background work belong to the packages that it connects.
package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/history"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/cmd/internal/tlscert"
	"github.com/aureole-cloud/aureole/cmd/internal/trace"
	"github.com/aureole-cloud/aureole/console"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/core/ec2/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/ec2/systembucket"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/core/host/hostaccess"
	"github.com/aureole-cloud/aureole/core/host/supervisor"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/masterkey"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/core/s3/inventory"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/audit"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/core/services/hostedzone"
	"github.com/aureole-cloud/aureole/core/services/loggroup"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/topic"
	"github.com/aureole-cloud/aureole/core/services/usage"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
	"github.com/aureole-cloud/aureole/hypervisor/cgroup"
	"github.com/aureole-cloud/aureole/s3api"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// ErrForced means that a second signal ended the shutdown early, and connections with running requests were closed.
var ErrForced = errors.New("shutdown was forced, requests in flight were cut")

// ErrHostGoesDown, as the cause of the end of Run's context, makes the server shut its guests down before it stops. The
// server does that by itself when systemd shuts the machine down.
var ErrHostGoesDown = errors.New("the host goes down")

// Server is a running server.
type Server struct {
	cfg config.Config
	log *slog.Logger

	simulate []func(*agent.Config) // see Open

	declared       table.Declaration // of all services
	dir            *datadir.Dir
	secrets        datadir.Secrets
	sealer         *iam.Sealer
	masterKey      *masterkey.Rotator
	storeFiles     *datadir.Store
	store          *membership.Store
	index          *index.Store
	node           *cluster.Node
	cluster        *cluster.Service
	health         cluster.Monitor
	iam            *iam.Service
	closed         *closure.Set    // nil on a node with a share
	gate           controller.Gate // empty on such a node
	closures       *closure.Service
	pair           *region.State // nil on a compute-only node
	regions        *region.Service
	regionListener net.Listener // may be nil
	keys           *kms.Service
	devices        *datadir.Devices
	objects        *object.Service
	quotas         *quota.Service
	repairer       *repair.Repairer
	backups        *backups.Service
	series         *metric.Store
	metricRecorder *metric.Recorder
	ledger         *ledger.Ledger
	usage          *usage.Service
	alarms         *alarm.Service
	queues         *queue.Service
	topics         *topic.Service
	logGroups      *loggroup.Service
	groups         *autoscaling.Service

	targets     *delivery.Targets
	publisher   *delivery.Publisher
	replicas    *delivery.Replicator
	coldBuckets *delivery.ColdBuckets
	inventories *inventory.Service
	networks    *network.Service
	flowLogs    *flowlog.Service
	balancers   *balancer.Service
	zones       *hostedzone.Service
	types       *instancetype.Catalogue
	compute     *controlplane.Services
	ec2Policy   *ec2policy.Authorizer
	host        supervisor.Supervisor
	cgroups     *cgroup.Tree // nil without real guests, or if the host can have none
	hostKeys    supervisor.Keys
	hostCalls   cluster.HostCalls
	hostGuard   atomic.Pointer[hostaccess.Guard] // nil until the node has the store of a cluster
	guests      guestEndpoint
	images      *systembucket.Bucket
	s3          *s3api.Server
	identity    *queryserver.Server
	denials     observe.Denials
	auditOpened chan struct{} // closed once audit is set
	front       *httpd.Server
	website     *httpd.Server // nil if websites have no listener of their own

	console  *console.Console // nil if this node serves no console
	requests *observe.Requests

	requestHistory history.Requests
	tracer         trace.Tracer

	listener, adminListener, websiteListener, consoleListener net.Listener
	tls                                                       *tls.Config
	info                                                      datadir.Server

	startIssued func(tlscert.Issuer) error // see certifyHost

	audit       *audit.Trail
	limits      config.Limits
	clients     *httpd.Clients
	registry    *prometheus.Registry
	controllers controller.Metrics
	symptoms    observe.Symptoms
	overdue     cluster.Overdue // see warnings
	admin       *adminapi.Server
	tasks       *adminapi.Tasks

	nodeAddresses atomic.Pointer[[]netip.Addr] // see followNodes

	startWarnings []string // what the status says until the next start

	announced atomic.Bool // server.json exists
	draining  atomic.Bool
	closers   []closer // in the order in which the parts were opened
}

// closer closes one part.
type closer struct {
	what  string
	close func() error
}

func (s *Server) onClose(what string, f func() error) { s.closers = append(s.closers, closer{what, f}) }

// background calls run in a goroutine, and cancels it and waits for it when the server closes. The controllers that run
// starts pass the gate with their tenants' work.
func (s *Server) background(what string, run func(context.Context)) {
	ctx, cancel := context.WithCancel(controller.WithGate(context.Background(), s.gate))
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	s.onClose(what, func() error { cancel(); running.Wait(); return nil })
}

// Open opens all parts and the listeners. Requests are served only after Run is called. A node of a cluster waits for a
// majority, and waits again if it loses the majority during startup. simulate may replace parts of the host, for tests
// with many hosts in one process.
func Open(ctx context.Context, cfg config.Config, log *slog.Logger, simulate ...func(*agent.Config)) (*Server, error) {
	for {
		s := &Server{cfg: cfg, log: log, simulate: simulate, auditOpened: make(chan struct{})}
		err := s.open(ctx)
		if err == nil {
			return s, nil
		}
		if errors.Is(err, kv.ErrOlderVersion) {
			err = errors.Join(err, s.dir.LeaveToOlderProgram())
		}
		noMajority := s.node != nil && s.node.Peer() != nil &&
			(errors.Is(err, kv.ErrUnavailable) || errors.Is(err, kv.ErrUnknownOutcome))
		if err = errors.Join(err, s.close()); !noMajority || !peer.Sleep(ctx, time.Second) {
			return nil, err
		}
		log.Warn("the other nodes were lost during the start; starting again", "err", err)
	}
}

func (s *Server) open(ctx context.Context) error {
	s.limits, s.declared = s.cfg.Limits(), services.Declaration(s.addressPool())
	s.log.Debug("limits", "limits", s.limits)
	s.clients = httpd.NewClients(s.limits.Connections, s.limits.UnauthenticatedBytes, prefixes(s.cfg.SharedAddresses)).
		Behind(prefixes(s.cfg.TrustedProxies))
	s.clients.TrustPlainHTTP = s.cfg.TrustPlainHTTP
	if err := runSteps(ctx, s.openDir, s.checkHypervisor, s.listen, s.listenConsole, s.openAdmin, s.join,
		s.openTLS, s.openConsole); err != nil {
		return err
	}
	defer s.refuseClients(ctx)() // not earlier: a new node gets its certificate authority from the cluster
	if err := runSteps(ctx,
		s.openStore, s.resumeNode, s.certifyHost, s.openGuestEndpoint, s.guardClock, s.openIndex,
		s.openQuotas, s.openMeters, s.followClosures, s.openGate, s.followPair, s.openIAM, s.openRegions,
		s.openKeys, s.openTargets, s.openSeries, s.openMessages, s.openDevices, s.openObjects, s.openRepair,
		s.openLogGroups, s.openNetwork, s.openZones, s.startSecretSweeper,
		s.openCompute, s.openCluster, s.followNodes, s.startHost, s.openAudit, s.limitAccounts,
		s.openBackups, s.openUsage, s.openFront, s.serveRegions,
		s.openDNS, s.followMachines, s.activateNode, s.addSimulatedImage,
	); err != nil {
		return err
	}
	if err := errors.Join(s.registerMetrics(), s.storeFiles.RecordStart(ctx)); err != nil {
		return err
	}
	s.watchDisks()
	s.admin.Enable(s.adminServices())
	return nil
}

// runSteps calls the steps in order, until one fails.
func runSteps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// prefixes parses ranges of addresses that Validate has checked.
func prefixes(ranges []string) (all []netip.Prefix) {
	for _, r := range ranges {
		all = append(all, netip.MustParsePrefix(r))
	}
	return all
}

// Info returns the addresses of the server.
func (s *Server) Info() datadir.Server { return s.info }

// Credentials returns the name of the file with the root's keys.
func (s *Server) Credentials() string { return s.dir.Credentials() }

// Run serves requests until ctx is done. Then it accepts no new connections and waits for running requests until the
// shutdown timeout, or until force is closed. It closes all parts before it returns. A node of a cluster also stops
// when its store is damaged. After an error of Open or Run that is datadir.ErrSetAside, Open fetches the store again.
func (s *Server) Run(ctx context.Context, force <-chan struct{}) error {
	failed := make(chan error, 1)
	go func() { failed <- s.serveAll() }()
	err := s.dir.WriteServer(s.info)
	if err == nil {
		s.announced.Store(true)
		select {
		case <-ctx.Done():
		case <-s.node.Damaged():
			err = s.store.Err()
		case err = <-failed:
			err = fmt.Errorf("listener failed: %w", err)
			failed <- err // for the receive below
		}
	}
	s.draining.Store(true)
	err = errors.Join(err, s.shutDownGuests(context.Cause(ctx), force)) // first: guests may still call the endpoint
	s.log.Info("stopping", "timeout", s.cfg.ShutdownTimeout)
	err = errors.Join(err, s.drain(force), s.dir.RemoveServer())
	<-failed
	return errors.Join(err, s.admin.Stop(), s.close())
}

// serveAll serves the listeners until they are shut down. If one of them fails, it closes the other as well.
func (s *Server) serveAll() error {
	defer s.serveGuests()()
	ended := make(chan error, 2)
	serve := func(name string, h *httpd.Server, ln net.Listener) {
		ended <- s.node.ServeClients(h, cluster.Clients{
			Name: name, Listener: ln, TLS: s.tls, Limit: s.clients.Listener, Refusal: s.s3.Unreachable(),
			RunsGuest: s.runsGuest, Believes: s.believesAddress,
		})
	}
	go serve("api", s.front, s.listener)
	if s.website == nil {
		return <-ended
	}
	go serve("website", s.website, s.websiteListener)
	err := <-ended
	if err != nil {
		err = errors.Join(err, s.listener.Close(), s.websiteListener.Close())
	}
	return errors.Join(err, <-ended)
}

// drain waits for running requests. After the shutdown timeout it closes their connections, which is no error. If force
// is closed, it closes them at once and returns ErrForced.
func (s *Server) drain(force <-chan struct{}) error {
	// The cause says why the wait ended.
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	timer := time.AfterFunc(s.cfg.ShutdownTimeout, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	done := make(chan struct{})
	defer close(done)
	go func() {
		select {
		case <-force:
			cancel(ErrForced)
		case <-done:
		}
	}()
	var website error
	if s.website != nil {
		website = s.website.Shutdown(ctx)
	}
	err := errors.Join(website, s.front.Shutdown(ctx), s.s3.Drain(ctx))
	cause := context.Cause(ctx)
	switch {
	case errors.Is(cause, ErrForced):
		return ErrForced
	case cause != nil:
		s.log.Warn("requests were cut after the shutdown timeout")
		return nil
	}
	return err
}

// close closes the parts in reverse order.
func (s *Server) close() error {
	var errs []error
	for i := len(s.closers) - 1; i >= 0; i-- {
		c := s.closers[i]
		if err := c.close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, fmt.Errorf("close %s: %w", c.what, err))
		}
	}
	s.closers = nil
	return errors.Join(errs...)
}

// pid returns the process id, which server.json contains for operators.
func pid() int { return os.Getpid() }

// Data returns a data directory that works.
func (s *Server) Data() string { return s.dir.Path() }

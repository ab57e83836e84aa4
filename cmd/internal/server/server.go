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
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/core/resource/table"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// ErrForced means that a second signal ended the shutdown early, and connections with running requests were closed.
var ErrForced = errors.New("shutdown was forced; in-flight requests were aborted")

// ErrHostShutdown, as the cancellation cause of Run's context, makes the server shut its guests down before it stops.
// The server does that by itself when systemd shuts the machine down.
var ErrHostShutdown = errors.New("the host is shutting down")

// Server is a running server. Its parts are grouped by subject. The groups depend on each other, so they are not opened
// one by one: the steps in [Server.open] define the order, and a field is nil until its step has run.
type Server struct {
	cfg      config.Config
	limits   config.Limits
	log      *slog.Logger
	declared table.Declaration // declarations of all services
	info     datadir.Server

	// The foundation that all groups use.
	dir         *datadir.Dir
	store       *membership.Store
	index       *index.Store
	node        *cluster.Node
	cluster     *cluster.Service
	controllers controller.Metrics

	storage    storageParts
	identity   identityParts
	accounts   accountParts
	s3         s3Parts
	ec2        ec2Parts
	messaging  messagingParts
	cloudWatch cloudWatchParts
	host       hostParts
	listeners  listeners
	front      frontEnds
	monitor    monitoring

	admin *adminapi.Server
	tasks *adminapi.Tasks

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

// background calls run in a goroutine, and cancels it and waits for it when the server closes. The context carries the
// controller.Gate that limits tenants' background work.
func (s *Server) background(what string, run func(context.Context)) {
	ctx, cancel := context.WithCancel(controller.WithGate(context.Background(), s.accounts.gate))
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	s.onClose(what, func() error { cancel(); running.Wait(); return nil })
}

// Open opens all parts and the listeners. Requests are served only after Run is called. A node of a cluster waits for a
// majority, and waits again if it loses the majority during startup. simulate may replace parts of the host, for tests
// with many hosts in one process.
func Open(ctx context.Context, cfg config.Config, log *slog.Logger, simulate ...func(*agent.Config)) (*Server, error) {
	for {
		s := &Server{cfg: cfg, log: log}
		s.host.simulate = simulate
		s.monitor.auditOpened = make(chan struct{})
		err := s.open(ctx)
		if err == nil {
			return s, nil
		}
		if errors.Is(err, kv.ErrOlderVersion) {
			err = errors.Join(err, s.dir.Downgrade())
		}
		noMajority := s.node != nil && s.node.Peer() != nil &&
			(errors.Is(err, kv.ErrUnavailable) || errors.Is(err, kv.ErrUnknownOutcome))
		err = errors.Join(err, s.close())
		if !noMajority || !peer.Sleep(ctx, time.Second) {
			return nil, err
		}
		log.Warn("lost contact with the other nodes during startup; restarting", "err", err)
	}
}

func (s *Server) open(ctx context.Context) error {
	s.limits, s.declared = s.cfg.Limits(), services.Declaration(s.addressPool())
	s.log.Debug("limits", "limits", s.limits)
	s.front.clients = httpd.NewClients(s.limits.Connections, s.limits.UnauthenticatedBytes,
		prefixes(s.cfg.SharedAddresses)).Behind(prefixes(s.cfg.TrustedProxies))
	s.front.clients.TrustPlainHTTP = s.cfg.TrustPlainHTTP
	if err := runSteps(ctx, s.openDir, s.checkHypervisor, s.listen, s.listenConsole, s.openAdmin, s.join,
		s.openTLS, s.openConsole); err != nil {
		return err
	}
	defer s.refuseClients(ctx)() // not earlier: a new node gets its certificate authority from the cluster
	if err := runSteps(ctx,
		s.openStore, s.resumeNode, s.certifyHost, s.openGuestEndpoint, s.guardClock, s.guardCopy, s.openIndex,
		s.openQuotas, s.openMeters, s.watchClosedAccounts, s.openGate, s.watchRegionPair, s.openIAM, s.openRegions,
		s.openKeys, s.openTargets, s.openSeries, s.openMessages, s.openDevices, s.openObjects, s.openRepair,
		s.openLogGroups, s.openNetwork, s.openZones, s.startSecretSweeper,
		s.openCompute, s.openCluster, s.watchNodes, s.startHost, s.openAudit, s.limitAccounts,
		s.openBackups, s.startJournal, s.startScrubber, s.openUsage, s.openFront, s.serveRegions,
		s.openDNS, s.watchHostAddresses, s.activateNode, s.addSimulatedImage,
	); err != nil {
		return err
	}
	if err := errors.Join(s.registerMetrics(), s.storage.files.RecordStart(ctx)); err != nil {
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
// when its store is damaged. After an error of Open or Run that is datadir.ErrSetAside, Open fetches the metadata store
// again.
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
			Name: name, Listener: ln, TLS: s.listeners.tls, Limit: s.front.clients.Listener,
			Refusal: s.front.s3.Unreachable(), RunsGuest: s.runsGuest, TrustsAddress: s.trustsForwardedAddress,
		})
	}
	go serve("api", s.front.api, s.listeners.api)
	if s.front.website == nil {
		return <-ended
	}
	go serve("website", s.front.website, s.listeners.website)
	err := <-ended
	if err != nil {
		err = errors.Join(err, s.listeners.api.Close(), s.listeners.website.Close())
	}
	return errors.Join(err, <-ended)
}

// drain waits for running requests. After the shutdown timeout it closes their connections, which is not an error. If
// force is closed, it closes them at once and returns ErrForced.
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
	err := s.front.shutdown(ctx)
	cause := context.Cause(ctx)
	switch {
	case errors.Is(cause, ErrForced):
		return ErrForced
	case cause != nil:
		s.log.Warn("requests were aborted after the shutdown timeout")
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

// Data returns the path of a working data directory.
func (s *Server) Data() string { return s.dir.Path() }

// Package supervisor starts the components with which this server runs instances. It opens the hypervisor and the agent
// in the background and keeps trying until both are open, because the hypervisor may start slowly or later, and S3 must
// not wait for it.
//
// At any time the package can say why no instances run. A call for the agent fails at once while the agent is not open.
//
// The package needs a function that opens the hypervisor and the agent. It does not know which hypervisor is used, or
// anything about other nodes.
package supervisor

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/connect"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	// The minimum and maximum wait between two attempts to open the agent.
	minBackoff, maxBackoff = 250 * time.Millisecond, 2 * time.Second
	// startTimeout is how long the first attempt may keep the server from being ready.
	startTimeout = 30 * time.Second
)

// Agent is what the rest of the server needs of this host's agent.
type Agent interface {
	Console(ctx context.Context, instance string, limit int) (compute.Console, error)
	Screenshot(ctx context.Context, instance string, wake bool) ([]byte, error)
	connect.Hosts
	ServeMirror(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error)
	ServeMigration(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error)
	ServeDirectory(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error)
	Warnings() []string
	ShutDownGuests(ctx context.Context) error
	Close() error
}

// Hypervisor is the connection to the hypervisor that an Agent uses.
type Hypervisor interface {
	// Down returns an error while the hypervisor does not respond.
	Down() error
	Close() error
}

// OpenFunc connects to the hypervisor and opens the agent. After an error, nothing stays open.
type OpenFunc func(context.Context) (Agent, Hypervisor, error)

// Supervisor owns the agent of this host. It is safe for concurrent use. The zero value is the supervisor of a server
// that runs no instances.
type Supervisor struct {
	mu         sync.Mutex
	agent      Agent // nil until it is open
	hypervisor Hypervisor
	started    time.Time // zero unless Start was called
	failure    error     // failure of the last attempt

	stop    context.CancelFunc
	running sync.WaitGroup
}

// Start calls open in the background until it succeeds. The caller must call Close.
func (s *Supervisor) Start(ctx context.Context, open OpenFunc, log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.started = time.Now()
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.running.Go(func() { s.openWithRetry(ctx, open, log) })
}

func (s *Supervisor) openWithRetry(ctx context.Context, open OpenFunc, log *slog.Logger) {
	logged := "" // a failure that repeats is logged once
	for wait := minBackoff; ; wait = min(2*wait, maxBackoff) {
		a, h, err := open(ctx)
		s.mu.Lock()
		s.failure = err
		if err == nil {
			s.agent, s.hypervisor = a, h
		}
		s.mu.Unlock()
		switch {
		case err == nil:
			if logged != "" {
				log.Info("the host is ready to run instances")
			}
			return
		case ctx.Err() == nil && err.Error() != logged:
			log.Error("the host cannot run instances yet; retrying", "err", err, "advice", advice(err))
			logged = err.Error()
		}
		if !peer.Sleep(ctx, wait) {
			return
		}
	}
}

// advice returns what an operator can do about the error.
func advice(err error) string {
	switch {
	case os.Geteuid() != 0:
		return "run the server as root, or with --hypervisor off"
	case errors.Is(err, hypervisor.ErrUnavailable):
		return "install and start libvirtd and qemu (Debian: libvirt-daemon-system, qemu-system-x86), or specify its " +
			"socket with --libvirt-socket"
	}
	return "see aureole doctor, or run with --hypervisor off"
}

// Close stops the attempts, and closes the agent and the hypervisor if they are open.
func (s *Supervisor) Close() error {
	s.stop()
	s.running.Wait()
	if s.agent == nil {
		return nil
	}
	return errors.Join(s.agent.Close(), s.hypervisor.Close())
}

// Starting reports whether the first attempt is still running, and the server should wait for it before it counts as
// ready.
func (s *Supervisor) Starting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.agent == nil && s.failure == nil && time.Since(s.started) < startTimeout
}

// Problem returns why this host runs no instances, or "" if its agent is open.
func (s *Supervisor) Problem() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.agent != nil:
		return ""
	case s.failure != nil:
		return s.failure.Error()
	case s.started.IsZero():
		return "it was started with --hypervisor off"
	}
	return "they are being opened"
}

// Warnings returns a message for the operator if the server should run instances and cannot, or if their disk is
// short of space.
func (s *Supervisor) Warnings() []string {
	problem := s.Problem()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hypervisor != nil {
		if err := s.hypervisor.Down(); err != nil {
			problem = err.Error()
		}
	}
	switch {
	case s.started.IsZero():
		return nil
	case problem == "":
		return s.agent.Warnings()
	}
	return []string{"instances: " + problem}
}

// Agent returns the agent, or hypervisor.ErrUnavailable while it is not open.
func (s *Supervisor) Agent() (Agent, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.agent == nil {
		return nil, hypervisor.ErrUnavailable
	}
	return s.agent, nil
}

// Console returns up to limit bytes from the end of an instance's console on this host.
func (s *Supervisor) Console(ctx context.Context, instance string, limit int) (compute.Console, error) {
	a, err := s.Agent()
	if err != nil {
		message := "The console cannot be read: " + s.Problem() + "."
		return compute.Console{}, &errs.E{Kind: errs.Unavailable, Reason: records.Unavailable, Msg: message}
	}
	return a.Console(ctx, instance, limit)
}

package agent

import (
	"context"
	"errors"
	"io"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/connect"
	"github.com/aureole-cloud/aureole/core/host/agent/metadata"
)

// dialTimeout is how long a guest may take to accept a connection.
const dialTimeout = 5 * time.Second

// Connect opens a TCP port or the serial console of a guest; see connect.Hosts.
func (a *Agent) Connect(ctx context.Context, g connect.Guest, port uint16) (io.ReadWriteCloser, error) {
	if err := a.checkGuest(ctx, g); err != nil {
		return nil, err
	}
	return a.sessions.Open(g, func() (io.ReadWriteCloser, error) { return a.openGuest(ctx, g, port) })
}

func (a *Agent) openGuest(ctx context.Context, g connect.Guest, port uint16) (io.ReadWriteCloser, error) {
	if port == connect.SerialConsole {
		console, err := a.cfg.Hypervisor.Console(ctx, g.Instance)
		if err != nil {
			return nil, notReachable(err, "The serial console of '%s' cannot be opened now.", g.Instance)
		}
		return console, nil
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := a.network.Dial(ctx, g.Instance, port)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil, notReachable(err, "The guest of '%s' refuses connections to port %d.", g.Instance, port)
	case err != nil:
		return nil, notReachable(err, "The guest of '%s' does not respond at port %d.", g.Instance, port)
	}
	return conn, nil
}

// AddKey publishes an SSH public key to a guest through the instance metadata service for a short time.
func (a *Agent) AddKey(ctx context.Context, g connect.Guest, k connect.Key) error {
	if err := a.checkGuest(ctx, g); err != nil {
		return err
	}
	if !a.keys.Add(g.Instance, k.User, k.OpenSSH) {
		return errs.New(errs.Limit, connect.TooManyKeys, "The instance '%s' has received %d keys within a minute.",
			g.Instance, metadata.MaxKeys)
	}
	return nil
}

// checkGuest returns an error unless this host runs the guest.
func (a *Agent) checkGuest(ctx context.Context, g connect.Guest) error {
	if a.cfg.NoGuests {
		return errs.New(errs.Invalid, connect.Simulated, "The instance '%s' is simulated, and has no guest to connect "+
			"to. Real guests need a server that runs as root with --hypervisor libvirt.", g.Instance)
	}
	i, err := a.cfg.Hosting.InstanceOn(ctx, a.cfg.Host, g.Instance)
	// A different Boot means that g refers to another start of the instance.
	if err != nil || i == nil || i.Account != g.Account || i.Boot != g.Boot {
		return notReachable(err, "The instance '%s' is not on its host at the moment.", g.Instance)
	}
	return nil
}

func notReachable(cause error, format string, args ...any) error {
	e := errs.New(errs.Conflict, connect.NotReachable, format, args...)
	e.Err = cause
	return e
}

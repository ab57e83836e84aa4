// Package connect opens sessions with guests: tunnels to a port, and serial consoles. It also hands temporary SSH keys
// to the hosts of instances.
//
// # Guarantees
//
//   - A session reaches one run of one instance of the caller's account. The caller never names an address.
//   - A session ends when its instance stops or moves, when its permission is withdrawn, when it has been idle for
//     [IdleTimeout], and at the end of its duration.
//   - On each node, an account and an instance have a limited number of sessions.
//
// # Dependencies
//
// The records of instances, and a way to call their hosts. Nothing is stored.
//
// # Out of scope
//
// Policies, and the protocol of the client.
package connect

import (
	"context"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// Limits.
const (
	MaxPerAccount  = 100 // sessions on one node
	MaxPerInstance = 20  // sessions on one node
	IdleTimeout    = 30 * time.Minute
	MaxDuration    = 12 * time.Hour
)

// The reasons of this package's errors.
const (
	NotRunning      errs.Reason = "NotRunning" // the Detail "State" has the state of the instance
	NotReachable    errs.Reason = "NotReachable"
	Simulated       errs.Reason = "Simulated"
	NoMetadata      errs.Reason = "NoMetadata"
	TooManySessions errs.Reason = "TooManySessions"
	TooManyKeys     errs.Reason = "TooManyKeys"
)

// Guest identifies one boot of an instance on one host. It is also sent between nodes.
type Guest struct {
	Account, Instance, Host string
	Boot                    uint32
}

// GuestOf returns the current run of an instance, or an error if the instance is not running.
func GuestOf(i *records.Instance) (Guest, error) {
	if i.State != records.Running {
		e := errs.New(errs.Conflict, NotRunning, "The instance '%s' is %s, not running.", i.ID, i.State)
		e.Detail = map[string]string{"State": i.State.String()}
		return Guest{}, e
	}
	return Guest{i.Account, i.ID, i.Host, i.Boot}, nil
}

// SerialConsole represents the serial console where a TCP port is expected.
const SerialConsole uint16 = 0

// Key is a public key with which a user may log in. It is also a message between nodes.
type Key struct{ User, OpenSSH string }

// Instances reads the instance records. *compute.Service implements it.
type Instances interface {
	Instance(ctx context.Context, account, id string) (*records.Instance, error)
}

// Hosts gives access to the host of a guest.
type Hosts interface {
	// Connect opens a port or the SerialConsole. ctx must last as long as the stream, whose Close interrupts Read and
	// Write.
	Connect(ctx context.Context, g Guest, port uint16) (io.ReadWriteCloser, error)
	// AddKey publishes an SSH public key to a guest through the instance metadata service for a short time.
	AddKey(ctx context.Context, g Guest, k Key) error
}

// Service opens the sessions of one node. It is safe for concurrent use.
type Service struct {
	instances Instances
	hosts     Hosts
	sessions  Limiter
}

// NewService returns a Service.
func NewService(instances Instances, hosts Hosts) *Service {
	return &Service{instances: instances, hosts: hosts}
}

// Instance returns an instance of an account.
func (s *Service) Instance(ctx context.Context, account, id string) (*records.Instance, error) {
	return s.instances.Instance(ctx, account, id)
}

// SendKey publishes an SSH public key through a running instance's metadata service for a short time.
func (s *Service) SendKey(ctx context.Context, i *records.Instance, k Key) error {
	g, err := GuestOf(i)
	if err != nil {
		return err
	}
	if i.Metadata.Endpoint == "disabled" {
		return errs.New(errs.Conflict, NoMetadata,
			"The guest of '%s' cannot get the key, because its metadata service is disabled.", i.ID)
	}
	return s.hosts.AddKey(ctx, g, k)
}

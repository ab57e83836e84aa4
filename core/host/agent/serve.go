package agent

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/host/agent/instance"
	"github.com/aureole-cloud/aureole/core/host/agent/volume"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// The calls that an agent serves for the agents of other hosts.
const (
	MethodMirror    = volume.MethodMirror
	MethodMigrate   = instance.MethodMigrate
	MethodDirectory = instance.MethodDirectory
)

// ServeMirror is the handler of MethodMirror.
func (a *Agent) ServeMirror(_ context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	return nil, a.serve(c, request, a.volumeStore.ServeMirror)
}

// ServeMigration is the handler of MethodMigrate.
func (a *Agent) ServeMigration(_ context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	return nil, a.serve(c, request, a.instanceStore.ServeMigration)
}

// ServeDirectory is the handler of MethodDirectory.
func (a *Agent) ServeDirectory(_ context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	return nil, a.serve(c, request, a.instanceStore.ServeDirectory)
}

// handler serves a call from another host, and may end the call early with cancel.
type handler func(ctx context.Context, cancel func(), c *peer.Conn, request []byte) error

// serve runs f for a call from another host. The call is interrupted when the agent closes.
func (a *Agent) serve(c *peer.Conn, request []byte, f handler) error {
	a.serving.RLock()
	defer a.serving.RUnlock()
	if err := a.lifetime.Err(); err != nil {
		return err
	}
	if a.cfg.NoGuests {
		return errors.New("agent: this host has no disks")
	}
	ctx, cancel := context.WithCancel(a.lifetime)
	defer cancel()
	// A zero timeout interrupts blocked I/O on the connection.
	defer context.AfterFunc(ctx, func() { c.Expect(0) })()
	return f(ctx, cancel, c, request)
}

package server

import (
	"context"

	"github.com/aureole-cloud/aureole/core/agent"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// callHost implements agent.Config.Call.
func (s *Server) callHost(ctx context.Context, host string, m peer.Method, request []byte) (*peer.Conn, error) {
	n := s.member.node.Load()
	if n == nil {
		return nil, peer.ErrUnreachable
	}
	return n.Node.Open(ctx, host, m, request)
}

// serveHosts lets other hosts send volumes and machines.
func (s *Server) serveHosts(n *peer.Node) {
	n.Handle(agent.MethodMirror, s.byAgent((*agent.Agent).ServeMirror))
	n.Handle(agent.MethodMigrate, s.byAgent((*agent.Agent).ServeMigration))
	n.Handle(agent.MethodDirectory, s.byAgent((*agent.Agent).ServeDirectory))
}

// byAgent returns a handler that passes calls to the agent, once that is open.
func (s *Server) byAgent(serve func(*agent.Agent, context.Context, *peer.Conn, []byte) ([]byte, error)) peer.Handler {
	return func(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
		s.machines.mu.Lock()
		a := s.machines.agent
		s.machines.mu.Unlock()
		if a == nil {
			return nil, hypervisor.ErrUnavailable
		}
		return serve(a, ctx, c, request)
	}
}

// SetAccountMirror implements adminapi.AccountBackend.
func (b *backend) SetAccountMirror(ctx context.Context, id string, on bool) error {
	if _, err := b.iam.Account(ctx, id); err != nil {
		return err
	}
	return b.compute.Instances.ChangeSettings(ctx, id, func(all *records.Settings) { all.Mirror = on })
}

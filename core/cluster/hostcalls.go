package cluster

import (
	"context"
	"encoding/json"
	"net"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/core/host/supervisor"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// HostCalls carries a call to the agent of a host, whether that host is this node or another.
type HostCalls struct {
	Node  *Node
	Local *supervisor.Supervisor
}

// Serve passes the calls of other nodes to this host's agent, as soon as the node is connected.
func (h HostCalls) Serve() {
	h.Node.OnConnect(func(p *membership.Node) {
		p.Handle(methodConsole, h.serveConsole)
		p.Handle(methodScreenshot, h.serveScreenshot)
		p.Handle(methodConnect, h.serveConnect)
		p.Handle(methodAddKey, h.serveAddKey)
		rule := func(name string) peer.Rule { // the agent accepts only transfers that the records assign to the caller
			return peer.Rule{Name: name, MaxRequest: 1 << 20, Rate: 200, Parallel: 1024, Streams: true}
		}
		p.HandleRestricted(agent.MethodMirror, rule("mirror"), h.toAgent(supervisor.Agent.ServeMirror))
		p.HandleRestricted(agent.MethodMigrate, rule("migration"), h.toAgent(supervisor.Agent.ServeMigration))
		p.HandleRestricted(agent.MethodDirectory, rule("directory"), h.toAgent(supervisor.Agent.ServeDirectory))
	})
}

// toAgent returns a handler that passes calls to the agent, and refuses them until the agent is open.
func (h HostCalls) toAgent(
	serve func(supervisor.Agent, context.Context, *peer.Conn, []byte) ([]byte, error),
) peer.Handler {
	return func(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
		a, err := h.Local.Agent()
		if err != nil {
			return nil, err
		}
		return serve(a, ctx, c, request)
	}
}

func (h HostCalls) alone() bool            { return h.Node.store.KV.Standalone() }
func (h HostCalls) isLocal(id string) bool { return h.alone() || id == h.Node.ID() }

// Open starts a call of this host's agent to the agent of another host.
func (h HostCalls) Open(ctx context.Context, hostID string, m peer.Method, request []byte) (*peer.Conn, error) {
	p := h.Node.Peer()
	if p == nil {
		return nil, peer.ErrUnreachable
	}
	return p.Node.Open(ctx, hostID, m, request)
}

// Address returns the IP address by which other hosts reach this host, or "" on a single server.
func (h HostCalls) Address() string {
	if h.alone() {
		return ""
	}
	return h.Node.listener.Addr().(*net.TCPAddr).IP.String()
}

// Unreachable reports whether a host is another node that does not respond.
func (h HostCalls) Unreachable(hostID string) bool {
	return !h.isLocal(hostID) && !h.Node.Peer().Up(hostID)
}

// Expendable reports whether the metadata store keeps a majority without a host.
func (h HostCalls) Expendable(hostID string) bool {
	p := h.Node.Peer()
	if p == nil || h.alone() {
		return false
	}
	voters := p.Roster().Voters(kv.Control)
	return len(voters) >= 3 || !slices.Contains(voters, hostID)
}

// WhyNoHost returns why no instances can be launched through this node, or "" if this node or another runs instances.
func (h HostCalls) WhyNoHost() string {
	other := func(m membership.NodeInfo) bool {
		return m.Host && m.State != membership.Removed && m.ID != h.Node.ID()
	}
	if p := h.Node.Peer(); p != nil && slices.ContainsFunc(p.Roster().Nodes, other) {
		return ""
	}
	return h.Local.Problem()
}

// Console returns up to limit bytes from the end of an instance's console.
func (h HostCalls) Console(ctx context.Context, hostID, instance string, limit int) (c compute.Console, err error) {
	if h.isLocal(hostID) {
		if !h.Node.cfg.Host {
			return c, nil
		}
		return h.Local.Console(ctx, instance, limit)
	}
	text, err := h.Node.Peer().Call(ctx, hostID, methodConsole,
		peer.Message{}.Bytes([]byte(instance)).Uint(uint64(limit)))
	if err != nil {
		const message = "The console cannot be read from the instance's host."
		return c, &errs.E{Kind: errs.Unavailable, Reason: records.Unavailable, Msg: message, Err: err}
	}
	err = json.Unmarshal(text, &c)
	return c, err
}

func (h HostCalls) serveConsole(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
	d := peer.Decoder{Rest: request}
	c, err := h.Local.Console(ctx, string(d.Bytes()), int(d.Uint()))
	if err != nil {
		return nil, err
	}
	return json.Marshal(c)
}

type screenshotRequest struct {
	Instance string
	Wake     bool
}

// Screenshot returns a picture of an instance's display.
func (h HostCalls) Screenshot(ctx context.Context, hostID, instance string, wake bool) ([]byte, error) {
	request, err := json.Marshal(screenshotRequest{instance, wake})
	if err != nil {
		return nil, err
	}
	if h.isLocal(hostID) {
		return h.serveScreenshot(ctx, nil, request)
	}
	return h.Node.Peer().Call(ctx, hostID, methodScreenshot, request)
}

func (h HostCalls) serveScreenshot(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
	var r screenshotRequest
	if err := json.Unmarshal(request, &r); err != nil {
		return nil, err
	}
	a, err := h.Local.Agent()
	if err != nil {
		return nil, err
	}
	return a.Screenshot(ctx, r.Instance, r.Wake)
}

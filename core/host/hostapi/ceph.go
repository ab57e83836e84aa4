package hostapi

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// cephCall has limits of its own, so that a slow Ceph delays no report.
func cephCall() peer.Endpoint[cephpool.Request, Outcome] {
	return peer.Endpoint[cephpool.Request, Outcome]{Method: 35, Callers: peer.AllNodes,
		Rule: peer.Rule{Name: "RBD image", MaxRequest: 1 << 10, Rate: 50, Parallel: 8}}
}

func (s *Server) serveCeph(ctx context.Context, host string, r *cephpool.Request) (Outcome, error) {
	g, err := s.cfg.Compute.Ceph.Serve(ctx, host, *r)
	return Outcome{Grant: &g}, err
}

// Pools is the cephpool.Service of a compute-only host.
type Pools struct{ Client *Client }

// Serve forwards the call to a storage node.
func (p Pools) Serve(ctx context.Context, _ string, r cephpool.Request) (cephpool.Grant, error) {
	out, err := result(cephCall().Call(ctx, p.Client.Bulk, &r))
	return *cmp.Or(out.Grant, new(cephpool.Grant)), err
}

package cluster

import (
	"context"

	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// methodRepairNotice says that blobs which a restricted node has written may lack replicas. The request is a boolean:
// true if the node has restarted, and false if it has failed to repair a replica.
const methodRepairNotice peer.Method = 19

// sendRepairNotices replaces the coordinator's polls of this node. The node that gets a notice adds it to its own
// report.
func (s *Service) sendRepairNotices(ctx context.Context) {
	restarted, sent := s.node.restarted, int64(0)
	for peer.Sleep(ctx, peer.UntilTick(computeOnlyRounds*pollInterval)) {
		c := s.repairer.Counters()
		failures := c.Deferred.Load() + c.Errors.Load()
		if !restarted && failures == sent {
			continue
		}
		if _, err := s.node.Peer().CallStoring(ctx, methodRepairNotice, peer.Message{}.Bool(restarted)); err == nil {
			restarted, sent = false, failures
		}
	}
}

func (s *Service) serveRepairNotice(_ context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
	if d := (peer.Decoder{Rest: request}); d.Bool() {
		s.hostRestarts.Add(1)
	} else {
		s.hostErrors.Add(1)
	}
	return nil, nil
}

// askable returns the nodes that one request may call. In a large cluster, those are not the restricted nodes.
func askable(r *membership.Roster) []membership.NodeInfo {
	small := !r.Large()
	return r.Excerpt(func(string) bool { return small }).Current()
}

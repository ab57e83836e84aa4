package adminapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/health"
)

// addDifferences reports the buckets that keep differing from their replicas in the paired region.
func (h *handler) addDifferences(ctx context.Context, s *Status) {
	all, err := cluster.Within(ctx, &h.overdue, cluster.ReadTimeout, h.Objects.Replication.RecoveryPoints)
	if err != nil {
		return
	}
	var names []string
	for _, b := range all {
		if peer, _ := h.Regions.PeerOf(ctx, b.Account); b.Persistent && peer != "" {
			names = append(names, b.Bucket)
		}
	}
	if len(names) > 0 {
		s.Attention = append(s.Attention, health.Problem{
			Kind: health.KindQueue,
			What: fmt.Sprintf("replicas in the paired region differ (buckets: %d, such as %s)", len(names), names[0]),
			Fix:  `see "aureole region status", then run "aureole admin replication sync"`,
		})
	}
}

// settleMarkers makes the operator decide about the deletions from a time in which an account was not shared. They may
// be a cleanup of what was then a separate copy, or the work of an intruder.
func (h *handler) settleMarkers(r *http.Request, account, decision string) error {
	if decision != "" && decision != "send" && decision != "discard" {
		return errs.New(errs.Invalid, "", "--delete-markers must be send or discard.")
	}
	ctx := r.Context()
	if peer, err := h.Regions.PeerOf(ctx, account); err != nil || peer != "" || decision == "send" {
		return err
	}
	if h.Regions.Peer(h.operatorAccount()) == nil {
		return nil // the command fails, and must change nothing
	}
	var examples []string
	count := 0
	err := h.Objects.Replication.WaitingMarkers(ctx, account, decision == "discard", func(bucket, key string) {
		if count++; count <= 10 {
			examples = append(examples, fmt.Sprintf("%.200q", bucket+"/"+key))
		}
	})
	if err != nil || count == 0 || decision == "discard" {
		return err
	}
	return errs.New(errs.Conflict, "", "Deletions in this region have not been replicated, and would hide objects in "+
		"the other region (delete markers: %d, such as %s). Repeat the command with --delete-markers send to "+
		"replicate them, or with --delete-markers discard to keep those objects there.",
		count, strings.Join(examples, ", "))
}

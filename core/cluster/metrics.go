package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/services/metric"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// methodMetrics takes a JSON-encoded metric.Report and returns an empty response.
const methodMetrics peer.Method = 70

// All hosts report within seconds, and their heartbeats must not wait for that. So a node stores maxReports at a time.
// A report that has waited for reportWait is refused, and its host sends it again after a minute.
const maxReports, reportWait = 16, 15 * time.Second

// A listing is the index entry that a host sends for each new metric source. Storing one costs about 80 µs. So a node
// accepts listingRate listings per second per core, which is a fifth of its time. A report with at most fewListings is
// not throttled.
const listingRate, fewListings = 2500, 16

// paceListings waits until the listings of a report may be stored, or fails at once if that would be after the
// deadline of ctx. It does not decode the report, so that a refusal is cheap.
func paceListings(ctx context.Context, pace *rate.Limiter, report []byte) error {
	// Each listing has one Until field.
	if n := bytes.Count(report, []byte(`"Until":`)); n > fewListings {
		return pace.WaitN(ctx, min(n, pace.Burst()))
	}
	return nil
}

// ForwardMetrics returns this node's function for delivering metrics. A compute-only node forwards its reports to a
// storage node. A storage node calls local for both its own and forwarded reports. From a forwarded report it drops the
// listings of accounts that the sender does not serve, which makes their values invisible to readers.
func (n *Node) ForwardMetrics(local metric.Deliver, serves Serves) metric.Deliver {
	if n.computeOnly {
		return n.passMetrics
	}
	turns := semaphore.NewWeighted(maxReports)
	pace := rate.NewLimiter(rate.Limit(listingRate*runtime.GOMAXPROCS(0)), listingRate)
	n.OnConnect(func(p *membership.Node) {
		// Use a raw handler instead of a peer.Endpoint, so that throttling happens before decoding.
		rule := peer.Rule{Name: "metrics", MaxRequest: 2 << 20, Rate: 8, Parallel: 1}
		p.HandleRestricted(methodMetrics, rule,
			func(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
				waiting, cancel := context.WithTimeout(ctx, reportWait)
				defer cancel()
				err := paceListings(waiting, pace, request)
				if err == nil {
					err = turns.Acquire(waiting, 1)
				}
				if err != nil {
					return nil, fmt.Errorf("the node is busy with the metrics of other hosts: %w", err)
				}
				defer turns.Release(1)
				var r metric.Report
				if err := json.Unmarshal(request, &r); err != nil {
					return nil, err
				}
				if err := dropForeign(ctx, c.NodeID(), &r, serves); err != nil {
					return nil, err
				}
				return nil, local(ctx, c.NodeID(), &r)
			})
	})
	return local
}

// dropForeign removes the listings and the counts of the accounts that a node does not serve.
func dropForeign(ctx context.Context, node string, r *metric.Report, serves Serves) (err error) {
	own := metric.OperatorSource(node) // the load of the node itself
	// served caches the results of serves. In the operator's account, a node may list only its own load.
	served := map[string]bool{own.Account: false}
	foreign := func(account string) bool {
		if _, known := served[account]; !known && err == nil {
			served[account], err = serves(ctx, node, account)
		}
		return !served[account]
	}
	r.Listings = slices.DeleteFunc(r.Listings, func(l metric.Listing) bool {
		return foreign(l.Account) && !l.Equal(own)
	})
	for i := range r.Usage {
		r.Usage[i].Counts = slices.DeleteFunc(r.Usage[i].Counts, func(a meter.Amount) bool {
			// The services that hosts meter.
			measured := a.Resource.Service == "ec2" || a.Resource.Service == "elasticloadbalancing"
			return !measured || foreign(a.Resource.Account)
		})
	}
	return err
}

func (n *Node) passMetrics(ctx context.Context, _ string, r *metric.Report) error {
	request, err := json.Marshal(r)
	if err == nil {
		_, err = n.Peer().CallStorageNode(ctx, methodMetrics, request)
	}
	return err
}

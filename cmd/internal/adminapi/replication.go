package adminapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
)

// Each replication route has two variants: one for the operator, covering all buckets, and one for any account,
// covering its own.

// replicationAccount returns the account whose buckets a call is about, or "" for all accounts.
func (h *handler) replicationAccount(r *http.Request) string {
	if c := callOf(r); c.route.Reach == AnyAccount {
		// A call on the admin socket has no account, and acts for the operator's.
		return cmp.Or(c.account, h.operatorAccount())
	}
	return ""
}

func (h *handler) listReplicated(r *http.Request) (any, error) {
	return h.Objects.Replication.Buckets(r.Context())
}

func (h *handler) backlogs(r *http.Request) (_ any, err error) {
	var scope replication.Scope
	// Only the operator may omit the bucket, and so query all buckets.
	if name, account := r.URL.Query().Get("bucket"), h.replicationAccount(r); name != "" || account != "" {
		if scope.Bucket, err = h.Objects.Replication.Bucket(r.Context(), account, name); err != nil {
			return nil, err
		}
	}
	return h.Objects.Replication.Backlogs(r.Context(), scope)
}

// SyncRequest is a request for one page of replication.Worker.Sync.
type SyncRequest struct {
	Bucket string               `json:"bucket"`
	From   replication.Position `json:"from"`
	replication.SyncOptions
}

func (h *handler) syncReplicas(r *http.Request) (any, error) {
	var in SyncRequest
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	account := h.replicationAccount(r)
	b, err := h.Objects.Replication.Bucket(r.Context(), account, in.Bucket)
	if err != nil {
		return nil, err
	}
	if who := callOf(r).who; who != nil && account != "" { // the page names keys and versions
		const action = "s3:ListBucketVersions"
		if err := b.Authorize(r.Context(), who, replication.Access{Action: action}); errs.KindOf(err) == errs.Denied {
			return nil, &errs.E{Kind: errs.Denied, Reason: awsjson.AccessDenied, Err: err,
				Msg: "User: " + who.ARN + " is not authorized to perform: " + action + " on the bucket " + b.Name}
		} else if err != nil {
			return nil, err
		}
	}
	in.BothWays = account == ""
	page, err := h.Objects.Replication.Sync(r.Context(), b, in.From, in.SyncOptions)
	if e, ok := errors.AsType[*errs.E](err); ok && account != "" { // the cause may have the address of a target
		return nil, &errs.E{Kind: e.Kind, Msg: e.Msg}
	}
	// A repair may read backups, so tenants cannot start one.
	if err == nil && in.Send && in.From.Reverse == "" && account == "" {
		err = h.repairPage(r.Context(), in, page)
	}
	return page, err
}

// addReplication adds the total replication backlog to s. Failing or lagging queues are reported separately, as
// problems of their nodes.
func (h *handler) addReplication(ctx context.Context, s *Status) {
	// Bound the wait, so that the status still responds when the object index does not.
	all, err := cluster.Within(ctx, &h.overdue, cluster.ReadTimeout,
		func(ctx context.Context) ([]replication.Backlog, error) {
			return h.Objects.Replication.Backlogs(ctx, replication.Scope{})
		})
	if err != nil {
		return
	}
	s.Replication = new(replication.Sum(all))
	h.addDifferences(ctx, s)
	// The nodes report only delays that are the server's fault. In a pair, any delay holds back the recovery point.
	if i := slices.IndexFunc(all, func(l replication.Backlog) bool { return l.ToPeer && l.AgeSeconds > 600 }); i >= 0 {
		s.Attention = append(s.Attention, health.Problem{
			Kind: health.KindQueue,
			What: "the recovery point of the bucket " + all[i].Bucket + " is over 10 minutes old",
			Fix:  `run "aureole admin replication status" to see the cause`,
		})
	}
	if s.Replication.Failed > 0 {
		s.Attention = append(s.Attention, health.Problem{
			Kind: health.KindQueue, What: fmt.Sprintf("replication has failed (versions: %d)", s.Replication.Failed),
			Fix: `run "aureole admin replication status" to see the cause, then run "aureole admin replication sync"`,
		})
	}
}

// ListReplicatedBuckets returns the names of the buckets that have replication rules.
func (c *Client) ListReplicatedBuckets(ctx context.Context) (names []string, err error) {
	return names, c.call(ctx, http.MethodGet, "replication/buckets", nil, &names)
}

func replicationPath(own bool) string {
	if own {
		return "replication/own/"
	}
	return "replication/"
}

// ReplicationBacklogs returns a bucket's pending and failed replication, or every bucket's if bucket is "". If own is
// set, it calls as the bucket's account rather than as the operator.
func (c *Client) ReplicationBacklogs(
	ctx context.Context, own bool, bucket string,
) (all []replication.Backlog, err error) {
	return all, c.call(ctx, http.MethodGet, replicationPath(own)+"backlogs?bucket="+url.QueryEscape(bucket), nil, &all)
}

// SyncReplicas compares one page of a bucket with its destinations. See ReplicationBacklogs for own.
func (c *Client) SyncReplicas(ctx context.Context, own bool, in SyncRequest) (p replication.SyncPage, err error) {
	return p, c.call(ctx, http.MethodPost, replicationPath(own)+"sync", in, &p)
}

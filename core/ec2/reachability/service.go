package reachability

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Resource holds what queries and analyses have in common.
type Resource struct {
	ID      string
	Created time.Time
	Tags    tags.Set `json:"-"`
}

// Query is what AWS calls a network insights path: the connections that an analysis looks for. As in AWS, only IPv4 is
// supported.
type Query struct {
	Resource
	// Source and Destination are ids of instances, interfaces, internet gateways or peerings. Destination may also be
	// that of an endpoint, or empty if a destination address is given.
	Source, Destination     string
	SourceIP, DestinationIP netip.Addr
	Protocol                int // TCP or UDP
	Port                    *int
	AtSource, AtDestination Filter
}

// Filter restricts the header of packets. Zero values restrict nothing.
type Filter struct {
	Src, Dst           netip.Addr
	SrcPorts, DstPorts *PortRange
}

// Analysis is the outcome of a query at one time.
type Analysis struct {
	Resource
	Query string
	// Through and Avoiding are ids of components that the forward path must have, and must not have.
	Through, Avoiding []string
	Outcome
}

// Outcome is a path that was found, or else the attempt that came furthest.
type Outcome struct {
	Result
	Found   bool
	Failure string // why there is no result
	Warning string
}

// ServiceConfig holds the dependencies and settings of a Service.
type ServiceConfig struct {
	Store        kv.Store
	Quotas       *quota.Service
	Network      *network.Service
	Instance     func(ctx context.Context, account, id string) (*records.Instance, error)
	EndpointPort int                  // see Config
	Barrier      func() netfw.Barrier // see Config; may be nil
}

// Service manages the queries and analyses of all accounts. It is safe for concurrent use.
type Service struct {
	Queries  Records[Query]
	Analyses Records[Analysis]
	cfg      ServiceConfig
}

// NewService returns a Service.
func NewService(cfg ServiceConfig) *Service {
	store := table.Store{KV: cfg.Store, Quotas: cfg.Quotas}
	return &Service{
		Records[Query]{store, &queries, ids.InsightsPath}, Records[Analysis]{store, &analyses, ids.InsightsAnalysis},
		cfg,
	}
}

// CreateQuery checks and stores a query. Its source and destination must exist in the account.
func (s *Service) CreateQuery(ctx context.Context, account string, q Query, tok idempotency.Token) (*Query, error) {
	return s.Queries.create(ctx, account, tok, &q, &q.Resource, func(table.Tx) error {
		if err := q.check(); err != nil {
			return err
		}
		_, err := s.newSearch(ctx, account, &q)
		return err
	})
}

// maxOutcome limits a stored outcome, in bytes of JSON.
const maxOutcome = 64 << 10

// Analyze computes and stores the Outcome of an analysis. It reads no VPC of another account.
func (s *Service) Analyze(ctx context.Context, account string, a Analysis, tok idempotency.Token) (*Analysis, error) {
	return s.Analyses.create(ctx, account, tok, &a, &a.Resource, func(tx table.Tx) error {
		q, err := s.Queries.get(tx.View, account, a.Query)
		if err != nil {
			return err
		}
		tx.Batch.IfExists(queries.Key(account, q.ID))
		tx.Batch.Add(counterRow(account, q.ID), 1)
		search, err := s.newSearch(ctx, account, q)
		if e, ok := errors.AsType[*errs.E](err); ok && (e.Kind == errs.NotFound || e.Kind == errs.Invalid) {
			a.Outcome = Outcome{Failure: e.Msg} // the network has changed since the query was made
			return nil
		} else if err != nil {
			return err
		}
		search.through, search.avoiding = a.Through, a.Avoiding
		if a.Outcome, err = search.run(ctx); err != nil {
			return err
		}
		text, err := json.Marshal(a.Outcome)
		if len(text) > maxOutcome {
			a.Outcome = Outcome{Failure: "The path has too many components."}
		}
		return err
	})
}

// DeleteQuery deletes a query that has no analyses.
func (s *Service) DeleteQuery(ctx context.Context, account, id string) error {
	return s.Queries.store.Update(ctx, account, func(tx table.Tx) error {
		if _, err := s.Queries.get(tx.View, account, id); err != nil {
			return err
		}
		n, err := controlstore.Counter(tx.View, counterRow(account, id))
		if err != nil {
			return err
		}
		if n > 0 {
			return errs.New(errs.Conflict, "AnalysisExistsForNetworkInsightsPath",
				"The path %s has analyses and cannot be deleted.", id).On(id)
		}
		tx.Batch.IfCounterAtMost(counterRow(account, id), 0)
		tx.Batch.Delete(counterRow(account, id))
		return queries.Delete(tx, id)
	})
}

// DeleteAnalysis deletes an analysis.
func (s *Service) DeleteAnalysis(ctx context.Context, account, id string) error {
	return s.Analyses.store.Update(ctx, account, func(tx table.Tx) error {
		a, err := s.Analyses.get(tx.View, account, id)
		if err != nil {
			return err
		}
		tx.Batch.Add(counterRow(account, a.Query), -1)
		return analyses.Delete(tx, id)
	})
}

// TagRow implements tags.Owner.
func (s *Service) TagRow(v kv.View, account, id string) (key []byte, mine bool, err error) {
	kind, _ := ids.KindOf(id)
	if kind != ids.InsightsPath && kind != ids.InsightsAnalysis {
		return nil, false, nil
	}
	// Queries and analyses share a key prefix, so this finds either.
	if _, err = v.Get(queries.Key(account, id)); errors.Is(err, kv.ErrNotFound) {
		err = ids.NotFound(kind, id)
	}
	return queries.Key(account, id), true, err
}

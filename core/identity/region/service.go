package region

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Name    string // name of this region
	State   *State // nil on a node without the metadata store
	IAM     *iam.Service
	Closed  *closure.Set
	Logger  *slog.Logger
	Network platform.Network
	// Listen and Endpoint are the addresses of this node's listeners for the peer and for clients. Listen may be empty.
	Listen, Endpoint string
	// ActingAs returns the context in which a service's work is recorded in the audit log. It may be nil.
	ActingAs func(ctx context.Context, service string) context.Context
}

// Service manages the pair, and makes and serves its calls. It is safe for concurrent use, except for
// [Endpoint.Handle]. A nil Service has no peer.
type Service struct {
	cfg      Config
	link     *link
	handlers map[string]handler
	exports  *semaphore.Weighted
	deposits *rate.Limiter // the peer must not cause commits in a tight loop

	witnessed atomic.Pointer[time.Time] // the last success of renewDeposit; nil after a start
	mu        sync.Mutex
	renewing  *renewal

	resources map[string]Resources // by service
	surveys   []Survey
	surveying *semaphore.Weighted
}

// NewService returns a Service. The caller must run [Service.Run], and [Service.Serve] if the node has a listener.
func NewService(c Config) *Service {
	s := &Service{
		cfg: c, link: newLink(c.State, c.IAM.Sealer(), c.Network), handlers: map[string]handler{},
		exports: semaphore.NewWeighted(maxExports), deposits: rate.NewLimiter(10, 32),
		resources: map[string]Resources{}, surveying: semaphore.NewWeighted(maxSurveys),
	}
	exchangeCall.Handle(s, s.serveExchange)
	namesCall.Handle(s, s.serveNames)
	lossesCall.Handle(s, s.serveLosses)
	pairCall.Handle(s, s.servePair)
	heartbeatCall.Handle(s, s.serveHeartbeat)
	witnessCall.Handle(s, s.serveWitness)
	accountCall.Handle(s, s.serveAccount)
	return s
}

func (s *Service) currentState() *snapshot {
	if s == nil {
		return new(snapshot)
	}
	return s.cfg.State.now()
}

// Peer returns the paired region if an account is shared with it or is the operator's, and nil otherwise.
func (s *Service) Peer(account string) *Site {
	if now := s.currentState(); now.Peer != nil && (now.shares(account) || account == s.operator()) {
		return now.Peer
	}
	return nil
}

// PeerOf returns the name of the paired region if an account is shared with it, and "" otherwise.
func (s *Service) PeerOf(_ context.Context, account string) (string, error) {
	if now := s.currentState(); now.shares(account) {
		return now.Peer.Name, nil
	}
	return "", nil
}

// Guarded reports whether an account's retention locks and KMS keys are protected from being weakened.
func (s *Service) Guarded(_ context.Context, account string) (bool, error) {
	return s != nil && s.cfg.State.Sharing(account).Guarded, nil
}

func (s *Service) operator() string {
	_, root := s.cfg.IAM.Root()
	return root.Principal.AccountID
}

// update commits a change. All changes write the row of the pair, so that they conflict with each other.
func (s *Service) update(ctx context.Context, plan func(table.Tx, *pairRecord) error) error {
	return controlstore.UpdateView(ctx, s.cfg.State.store, "region.Update", func(v kv.View, b *kv.Batch) error {
		tx := table.Tx{View: v, Batch: b}
		p, err := pairs.Load(tx, "")
		if err != nil {
			return err
		}
		p = cmp.Or(p, new(pairRecord))
		if err := plan(tx, p); err != nil {
			return err
		}
		return pairs.Put(tx, "", p)
	}, s.cfg.State)
}

// MinLimit is the lowest limit of the bandwidth, in bytes a second. Below it, parallel calls would seem to stall.
const MinLimit = 128 << 10

// SetLimit limits the bytes a second that each node sends to the peer, and those that it receives. 0 means no limit.
func (s *Service) SetLimit(ctx context.Context, limit int64) error {
	if limit != 0 && limit < MinLimit {
		return errs.New(errs.Invalid, "", "The limit must be at least 128KiB per second, or 0 for none.")
	}
	return s.update(ctx, func(_ table.Tx, p *pairRecord) error {
		p.Limit = limit
		return nil
	})
}

// Status is the state of the pair.
type Status struct {
	Region   string          `json:"region"`
	Peer     *Site           `json:"peer"`              // null unless paired
	Problem  string          `json:"problem,omitempty"` // why the peer has not responded just now
	Limit    int64           `json:"limit"`             // bytes a second; 0 means none
	Accounts []AccountStatus `json:"accounts"`
}

// AccountStatus is the state of an account that is shared or guarded.
type AccountStatus struct {
	ID          string    `json:"id"`
	Home        string    `json:"home"`
	State       string    `json:"state"`                // "in sync", "behind", "cut", "unknown", or what is wrong
	LiftedUntil time.Time `json:"liftedUntil,omitzero"` // set while the guard is lifted

	ReplicatesBuckets bool   `json:"replicatesBuckets"`
	Losses            []Loss `json:"losses,omitzero"` // see Service.AddLosses
}

// Status asks the peer, and returns the state of the pair.
func (s *Service) Status(ctx context.Context) Status {
	now := s.currentState()
	status := Status{
		Region: s.cfg.Name, Peer: now.Peer, Limit: now.Limit, Accounts: make([]AccountStatus, len(now.accounts)),
	}
	if now.Peer != nil {
		if _, err := s.heartbeat(ctx); err != nil {
			status.Problem = explain(err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	var asking errgroup.Group
	asking.SetLimit(32)
	for i, id := range slices.Sorted(maps.Keys(now.accounts)) {
		a, sharing, shown := now.accounts[id], s.cfg.State.Sharing(id), &status.Accounts[i]
		*shown = AccountStatus{ID: id, Home: cmp.Or(sharing.Home, s.cfg.Name), State: "unknown"}
		shown.ReplicatesBuckets = s.ReplicatesBuckets(id)
		if !sharing.Guarded {
			shown.LiftedUntil = a.LiftedUntil
		}
		if a.Cut {
			shown.State = "cut"
		} else if status.Problem == "" {
			asking.Go(func() error { shown.State = s.compare(ctx, id); return nil })
		}
	}
	_ = asking.Wait() // no function fails
	return status
}

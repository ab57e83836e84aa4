package region

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	heartbeatInterval = time.Second
	// maxExports is how many accounts a node exports for the peer at a time. Each is in memory until it has been sent.
	maxExports = 6
)

type heartbeatResponse struct {
	Name    string
	Version [2]kv.Index // differs after any change of identities or of shared accounts
}

type accountRequest struct {
	ID         string
	Identities bool  // send the result of iam.Service.ExportAccount as the stream
	Serial     int64 // of the caller's replica
}

// claim is one region's view of a shared account's ownership.
type claim struct {
	Home        bool
	Epoch       uint32
	Digest      string // digest of the home's identities, as the region has them
	Serial      int64  // see accountRecord
	Revocations string // see iam.Service.Revocations
}

var (
	heartbeatCall = Endpoint[struct{}, heartbeatResponse]{Name: "heartbeat", control: true}
	accountCall   = Endpoint[accountRequest, claim]{Name: "account", control: true, MaxBody: iam.MaxExport}
)

var errChanged = errs.New(errs.Conflict, "", "The sharing of the account has changed meanwhile.")

func (s *Service) serveHeartbeat(
	context.Context, string, *struct{}, io.Reader,
) (*heartbeatResponse, io.ReadCloser, error) {
	return &heartbeatResponse{s.cfg.Name, [2]kv.Index{s.cfg.IAM.Version(), s.currentState().index}}, nil, nil
}

func (s *Service) serveAccount(
	ctx context.Context, _ string, in *accountRequest, _ io.Reader,
) (*claim, io.ReadCloser, error) {
	if err := s.exports.Acquire(ctx, 1); err != nil {
		return nil, nil, unavailable(err)
	}
	// The slot is free once both the export and the call have ended.
	defer func() { context.AfterFunc(ctx, func() { s.exports.Release(1) }) }()
	own, identities, err := s.ownClaim(ctx, in.ID)
	if err != nil || !in.Identities {
		return own, nil, err
	}
	if own.Home {
		err = s.recordExport(ctx, in, own)
	} else { // the home has lost them
		identities, _, err = s.cfg.IAM.ExportAccount(ctx, in.ID)
	}
	return own, io.NopCloser(bytes.NewReader(identities)), err
}

// recordExport gives changed identities a new serial number before they leave the home region. Only exports count, and
// only once the replica is known not to be ahead. A counter of changes would let a restored home overtake its replica.
func (s *Service) recordExport(ctx context.Context, in *accountRequest, own *claim) error {
	if in.Serial > own.Serial {
		return errs.New(errs.Conflict, "", "The home region has older identities, and is fetching the current ones.")
	}
	if s.currentState().accounts[in.ID].Digest == own.Digest {
		return nil
	}
	return s.changeAccount(budget.For(ctx, "ImportAccount"), in.ID, func(a *accountRecord) {
		if !a.Follows {
			a.Digest, a.Serial = own.Digest, s.nextSerial(a.Serial)
			own.Serial = a.Serial
		}
	})
}

func (s *Service) ownClaim(ctx context.Context, id string) (c *claim, identities []byte, err error) {
	now := s.currentState()
	if !now.shares(id) {
		return nil, nil, errs.New(errs.NotFound, "", `%s does not share the account. Run "aureole region share" in `+
			`its home, and "aureole region follow" in the other region.`, s.cfg.Name)
	}
	a := now.accounts[id]
	c = &claim{Home: !a.Follows, Epoch: uint32(a.Epoch), Digest: a.Digest, Serial: a.Serial}
	if c.Revocations, err = s.cfg.IAM.Revocations(id); err == nil && c.Home {
		identities, c.Digest, err = s.cfg.IAM.ExportAccount(ctx, id)
	}
	return c, identities, err
}

func (s *Service) heartbeat(ctx context.Context) (*heartbeatResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	beat, err := heartbeatCall.Call(ctx, s, "", nil, nil)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, unavailable(fmt.Errorf("no response within %v", controlTimeout))
	}
	if peer := s.currentState().Peer; err == nil && peer != nil && beat.Name != peer.Name {
		return nil, fmt.Errorf("the paired region %s is now named %s; change its --region back, or pair again",
			peer.Name, errs.Clip(beat.Name))
	}
	return beat, err
}

// Run monitors the peer and replicates the accounts homed there, until ctx is done. It is idle without a peer.
func (s *Service) Run(ctx context.Context, metrics *controller.Metrics) {
	defer s.link.closeIdle()
	store := s.cfg.State.store
	kv.Coordinate(ctx, store, func(ctx context.Context) {
		following := controller.New(controller.Config[string]{
			Name: "shared-accounts", Logger: s.cfg.Logger, Metrics: metrics, Workers: 4, MaxBackoff: 10 * time.Second,
			Essential: true, // exempt from quarantine, because it replicates credential revocations
			Account:   func(_ context.Context, id string) (string, error) { return id, nil },
			Reconcile: func(ctx context.Context, id string) (controller.Result, error) {
				// Drop the error kind, so that the status shows every failure.
				if err := s.reconcile(ctx, id); err != nil {
					return controller.Result{}, fmt.Errorf("the account %s: %s", id, explain(err))
				}
				return controller.Result{}, nil
			},
		})
		// seen holds the peer's IAM and sharing versions, and this region's sharing version, at the last heartbeat.
		var seen [3]kv.Index
		var next time.Time
		watching := controller.New(controller.Config[controller.Singleton]{
			Name: "paired-region", Logger: s.cfg.Logger, Metrics: metrics,
			MinBackoff: heartbeatInterval, MaxBackoff: 5 * time.Second,
			Sources: []controller.Source[controller.Singleton]{controller.OnPut(store, pairs.Prefix)},
			Reconcile: func(ctx context.Context, _ controller.Singleton) (controller.Result, error) {
				if wait := time.Until(next); wait > 0 { // otherwise the peer could cause commits in a tight loop
					return controller.Result{AgainAfter: wait}, nil
				}
				next = time.Now().Add(heartbeatInterval / 2)
				return s.watch(ctx, &seen, following.Add)
			},
		})
		var running sync.WaitGroup
		running.Go(func() { following.Run(ctx) })
		watching.Run(ctx)
		running.Wait()
	})
}

// watch sends a heartbeat, and enqueues the shared accounts if either region has changed since seen.
func (s *Service) watch(ctx context.Context, seen *[3]kv.Index, add func(string)) (controller.Result, error) {
	if err := s.cfg.State.CatchUp(ctx); err != nil {
		return controller.Result{}, err
	}
	now := s.currentState()
	if now.Peer == nil {
		return controller.Result{}, nil
	}
	if incarnation.Paused(s.cfg.State.store) != nil { // the status reports this by itself
		return controller.Result{AgainAfter: heartbeatInterval}, nil
	}
	beat, err := s.heartbeat(ctx)
	if last := s.witnessed.Load(); err == nil && last != nil && time.Since(*last) >= witnessInterval {
		err = s.renewDeposit(ctx)
	}
	if err != nil {
		// Recheck all accounts once the peer is back.
		*seen = [3]kv.Index{}
		return controller.Result{}, errors.New(explain(err))
	}
	if version := [3]kv.Index{beat.Version[0], beat.Version[1], now.index}; version != *seen {
		*seen = version
		for id := range now.accounts {
			add(id)
		}
	}
	return controller.Result{AgainAfter: heartbeatInterval}, nil
}

// reconcile pulls the identities of an account from the peer if the peer is its home region, or wins when both claim to
// be: the higher epoch wins, then the lower region name. It also pulls them from a replica that is ahead.
func (s *Service) reconcile(ctx context.Context, id string) error {
	now := s.currentState()
	if !now.shares(id) {
		return nil
	}
	own := now.accounts[id]
	theirs, err := accountCall.Call(ctx, s, "", &accountRequest{ID: id}, nil)
	if !own.Follows && errs.KindOf(err) == errs.NotFound {
		return nil // the other operator has not named the account yet
	} else if err != nil {
		return err
	}
	epoch := int64(theirs.Epoch)
	current := theirs.Home && theirs.Digest == own.Digest && epoch == own.Epoch
	yields := theirs.Home && (epoch > own.Epoch || epoch == own.Epoch && now.Peer.Name < s.cfg.Name)
	switch {
	// The peer follows a later state of this region, which may not even remember having become the home.
	case !theirs.Home && theirs.Serial > own.Serial:
		return s.pull(ctx, id, now, true)
	// A replica pulls when it is out of date. A home region pulls only when the peer's claim wins.
	case own.Follows && !current, !own.Follows && yields:
		return s.pull(ctx, id, now, false)
	case own.Follows:
		return nil
	}
	return s.cfg.IAM.MergeRevocations(budget.For(ctx, "ImportAccount"), id, theirs.Revocations)
}

// pull makes an account a replica of the peer's, in one commit with its identities. It fails if the account's sharing
// has changed since the snapshot before was taken. With asHome, it recovers the identities from the replica instead.
func (s *Service) pull(ctx context.Context, id string, before *snapshot, asHome bool) error {
	old, request := before.accounts[id], &accountRequest{ID: id, Identities: true}
	if old.Follows {
		request.Serial = old.Serial
	}
	theirs, stream, err := accountCall.Open(ctx, s, "", request)
	if err != nil {
		return err
	}
	defer stream.Close()
	if theirs.Home && asHome {
		return errChanged
	} else if !theirs.Home && !asHome {
		return errs.New(errs.Conflict, "", `Neither region is the home. Run "aureole region home" in one of them.`)
	}
	identities, err := io.ReadAll(stream)
	if err != nil {
		return fmt.Errorf("reading its identities: %w", err)
	}
	next := old
	next.Follows, next.Cut, next.Epoch = !asHome, false, int64(theirs.Epoch)
	next.Digest, next.Serial = errs.Clip(theirs.Digest), theirs.Serial
	row, err := accounts.Encode(&next)
	if err != nil {
		return err
	}
	err = s.cfg.IAM.ImportAccount(budget.For(ctx, "ImportAccount"), id, identities, func(b *kv.Batch) error {
		now := s.currentState()
		if now.accounts[id].revision != old.revision || !now.isPeer(before.Peer.Key) {
			return errChanged
		}
		pair, err := pairs.Encode(&now.pairRecord)
		b.IfRevision(pairs.Key("", ""), now.revision)
		b.Put(pairs.Key("", ""), pair) // write the pair's row to conflict with other changes, as update does
		b.IfRevision(accounts.Key(id, ""), old.revision)
		b.Put(accounts.Key(id, ""), row)
		return err
	})
	if err != nil {
		return err
	}
	if asHome {
		s.cfg.Logger.Warn("replaced an account's outdated identities with those of the paired region; "+
			"repeat any IAM changes that were made here since the restore", "account", id)
	}
	return s.cfg.State.CatchUp(ctx)
}

// compare compares an account with the peer's copy, and returns the text for AccountStatus.State.
func (s *Service) compare(ctx context.Context, id string) string {
	theirs, err := accountCall.Call(ctx, s, "", &accountRequest{ID: id}, nil)
	if err != nil {
		return explain(err)
	}
	own, _, err := s.ownClaim(ctx, id)
	if err != nil {
		return explain(err)
	}
	// Exactly one region must be the home.
	if own.Home == theirs.Home || own.Digest != theirs.Digest {
		return "behind"
	}
	return "in sync"
}

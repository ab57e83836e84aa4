package region

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func notPaired() error {
	return errs.New(errs.Conflict, "", `This region is not paired. See "aureole region token --help".`)
}

func notShared(id string) error {
	return errs.New(errs.NotFound, "", "The account %s is not shared.", errs.Clip(id))
}

func (s *Service) checkShareable(ctx context.Context, id string) error {
	if id == s.operator() {
		return errs.New(errs.Invalid, "",
			"The operator's account cannot be shared, because its keys control this region. "+
				`Create an account with "aureole admin account create", and share it; `+
				"docs/reference/regions.md explains how to move buckets to it.")
	}
	a, err := s.cfg.IAM.Account(ctx, id)
	if errs.KindOf(err) == errs.NotFound {
		return errs.New(errs.NotFound, "", "There is no account with the id %q. See aureole admin account list.",
			errs.Clip(id))
	}
	if err == nil && a.Closed {
		return errs.New(errs.Conflict, "", "The account %s is closed.", id)
	}
	return err
}

// checkAbsent returns an error if the account already exists in this region, because replicating it would replace its
// users.
func (s *Service) checkAbsent(ctx context.Context, id string) error {
	if err := iam.CheckAccountID(id); err != nil {
		return err
	}
	if _, err := s.cfg.IAM.Account(ctx, id); errs.KindOf(err) == errs.NotFound {
		return nil
	} else if err != nil {
		return err
	}
	return errs.New(errs.Conflict, "", "Both regions have an account %s, so pair them without it. If it was shared "+
		`before, run "aureole region share %[1]s" where its users are right, and "aureole region follow --replace %[1]s" `+
		`in the other region; all data stays. Otherwise share a new account; docs/reference/regions.md says how `+
		"buckets move there.", id)
}

// Share lets the peer replicate an account of this region.
func (s *Service) Share(ctx context.Context, id string) error {
	if err := s.checkShareable(ctx, id); err != nil {
		return err
	}
	return s.update(ctx, func(tx table.Tx, p *pairRecord) error {
		if p.Peer == nil {
			return notPaired()
		}
		return s.planShare(tx, id)
	})
}

func (s *Service) planShare(tx table.Tx, id string) error {
	// An account that is already shared stays as it is. Cut marks one left from an earlier pair.
	if a, err := accounts.Load(tx, id); err != nil || a != nil && !a.Cut {
		return err
	}
	return accounts.Put(tx, id, &accountRecord{Serial: s.nextSerial(0)})
}

// ReplicateAccount creates an account that the peer shares, and replicates it from then on. With replace, the account
// may exist here from an earlier pair: it keeps its data, and gets the identities of the peer.
func (s *Service) ReplicateAccount(ctx context.Context, id string, replace bool) error {
	now := s.currentState()
	if now.Peer == nil {
		return notPaired()
	}
	check := s.checkAbsent
	// Follows means that the account is already a replica here.
	if replace || now.accounts[id].Follows {
		check = s.checkShareable
	}
	if err := check(ctx, id); err != nil {
		return err
	}
	return s.pull(ctx, id, now, false)
}

// Unshare stops sharing an account and lifts its guard (the protection of its retention locks and KMS keys). Each
// region keeps the account as it is.
func (s *Service) Unshare(ctx context.Context, id string) error {
	if _, ok := s.currentState().accounts[id]; !ok {
		return notShared(id)
	}
	return s.update(ctx, func(tx table.Tx, p *pairRecord) error {
		delete(p.Buckets, id)
		return accounts.Delete(tx, id)
	})
}

func (s *Service) changeAccount(ctx context.Context, id string, change func(*accountRecord)) error {
	return s.update(ctx, func(tx table.Tx, _ *pairRecord) error {
		a, err := accounts.Load(tx, id)
		if err != nil {
			return err
		} else if a == nil {
			return notShared(id)
		}
		change(a)
		return accounts.Put(tx, id, a)
	})
}

// MakeHome makes this region the home (primary) region of an account, after fetching the latest changes if the peer
// responds. The peer becomes the replica as soon as it learns of this, and loses any IAM changes that it has made in
// the meantime.
func (s *Service) MakeHome(ctx context.Context, id string) error {
	brief, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	if err := s.reconcile(brief, id); err != nil && !errors.Is(err, errChanged) {
		s.cfg.Logger.Warn("an account's new home region may be missing its latest changes", "account", id, "err", err)
	}
	// If both regions claim to be the home, the higher epoch wins.
	return s.changeAccount(ctx, id, func(a *accountRecord) { a.Follows, a.Digest, a.Epoch = false, "", a.Epoch+1 })
}

// LiftGuard suspends an account's guard for up to a day, so that its policies alone control access to its retention
// locks and KMS keys. A duration of 0 restores the guard.
func (s *Service) LiftGuard(ctx context.Context, id string, d time.Duration) error {
	if d < 0 || d > 24*time.Hour {
		return errs.New(errs.Invalid, "", "The guard can be lifted for at most 24 hours.")
	}
	var until time.Time
	if d > 0 {
		until = kv.TimeOf(s.cfg.State.store).Earliest.Add(d).UTC()
	}
	return s.changeAccount(ctx, id, func(a *accountRecord) { a.LiftedUntil = until })
}

// Recover revokes the credentials of an account that the previous peer knows or may have made, and returns a new access
// key of the account's root. The regions must first be unpaired with [Service.Unpair].
func (s *Service) Recover(ctx context.Context, id string) (iam.AccessKey, error) {
	if a, ok := s.currentState().accounts[id]; !ok {
		return iam.AccessKey{}, notShared(id)
	} else if !a.Cut {
		return iam.AccessKey{}, errs.New(errs.Conflict, "",
			`The other region would learn the new key. Run "aureole region cut" first.`)
	}
	return s.cfg.IAM.RevokeCredentials(ctx, id)
}

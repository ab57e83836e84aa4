package quota

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// SystemAccount owns the bucket of images and snapshots. It has no limits, because what it stores is charged to the
// accounts that own the images and snapshots.
const SystemAccount = "000000000000"

// Config holds what a Service needs.
type Config struct {
	Store    kv.Store
	Defaults Limits       // replace the built-in defaults, for all accounts
	Logger   *slog.Logger // nil discards the log
}

// Service holds the quotas of all accounts. It is safe for concurrent use. A nil *Service has the built-in defaults and
// counts nothing: it serves the tests of packages for which quotas do not matter.
type Service struct {
	store    kv.Store
	log      *slog.Logger
	defaults [numNames]int64
	follower *controlstore.Follower
	set      atomic.Pointer[map[string]Limits] // by account; a change replaces the map

	mu           sync.Mutex
	meters       [numNames][]Meter
	reservations map[usageKey]*reservations
}

// Open reads the limits that the operator has set, and follows their changes until Close is called.
func Open(ctx context.Context, c Config) (_ *Service, err error) {
	if err := c.Defaults.Validate(); err != nil {
		return nil, err
	}
	s := &Service{
		store: c.Store, log: cmp.Or(c.Logger, slog.New(slog.DiscardHandler)),
		reservations: map[usageKey]*reservations{},
	}
	for name := range numNames {
		s.defaults[name] = definitions[name].byDefault
	}
	for name, limit := range c.Defaults {
		s.defaults[name] = limit
	}
	s.follower, err = controlstore.Follow(ctx, c.Store, s.log,
		controlstore.Memory{Prefix: limitsPrefix, What: "quotas", Load: s.load, Apply: s.apply})
	if err != nil {
		return nil, fmt.Errorf("quota: %w", err)
	}
	return s, nil
}

// Close stops following the store.
func (s *Service) Close() error {
	s.follower.Close()
	return nil
}

func (s *Service) load(rows kv.Iterator, _ kv.Index) error {
	all := map[string]Limits{}
	for ok := rows.First(); ok; ok = rows.Next() {
		if account, ok := accountOf(rows.Key()); ok {
			limits, err := decodeLimits(rows.Value())
			if err != nil {
				return fmt.Errorf("account %s: %w", account, err)
			}
			all[account] = limits
		}
	}
	if err := rows.Close(); err != nil {
		return err
	}
	s.set.Store(&all)
	return nil
}

func (s *Service) apply(ev kv.Event) {
	for _, put := range ev.Puts {
		if account, ok := accountOf(put.Key); ok {
			limits, err := decodeLimits(put.Value)
			if err != nil {
				s.log.Error("the quotas of an account cannot be read and stay as they were", "account", account,
					"err", err)
				continue
			}
			all := maps.Clone(*s.set.Load())
			all[account] = limits
			s.set.Store(&all)
		}
	}
	for _, row := range ev.Deletes {
		if account, ok := accountOf(row); ok {
			all := maps.Clone(*s.set.Load())
			delete(all, account)
			s.set.Store(&all)
		}
	}
}

// Limit returns the limit of an account, which may be [Unlimited].
func (s *Service) Limit(account string, name Name) int64 {
	switch {
	case account == SystemAccount:
		return Unlimited
	case s == nil:
		return definitions[name].byDefault
	}
	if limit, ok := (*s.set.Load())[account][name]; ok {
		return limit
	}
	return s.defaults[name]
}

// Exceeded returns the error for a request that would take an account beyond a limit. Its kind is errs.Limit, and its
// reason is AWS's code.
func (s *Service) Exceeded(account string, name Name) error {
	return errs.New(errs.Limit, definitions[name].reason,
		"The request would exceed the quota '%s' of account %s, which is %d.", name, account, s.Limit(account, name))
}

// Set gives an account limits of its own, and the defaults again for the quotas in reset. It is for operators and does
// not authorize. Other quotas than Objects and Bytes can be set only once the cluster has reached kv.ThirdVersion.
func (s *Service) Set(ctx context.Context, account string, limits Limits, reset ...Name) error {
	row := []byte(limitsPrefix + account)
	if _, ok := accountOf(row); !ok {
		return errs.New(errs.Invalid, "", "%q is not the ID of an account, which has 12 digits", errs.Clip(account))
	}
	if err := limits.Validate(); err != nil {
		return err
	}
	for name := range limits {
		if !name.isOfS3() && !kv.Reached(s.store, kv.ThirdVersion) {
			return errs.New(errs.Conflict, "",
				"the quota %s can be set once all nodes run cluster version %d: upgrade them", name, kv.ThirdVersion)
		}
	}
	return controlstore.UpdateView(ctx, s.store, "quota.Set", func(v kv.View, b *kv.Batch) error {
		fields, revision, err := getFields(v, row)
		if err != nil {
			return err
		}
		for _, name := range reset {
			delete(fields, fieldOf(name))
		}
		for name, limit := range limits {
			fields[fieldOf(name)] = limit
		}
		b.IfRevision(row, revision)
		if len(fields) == 0 {
			b.Delete(row)
		} else {
			b.Put(row, encodeFields(fields))
		}
		return nil
	}, s.follower)
}

// Accounts returns the accounts that have limits of their own, in ascending order.
func (s *Service) Accounts() []string { return slices.Sorted(maps.Keys(*s.set.Load())) }

// Status is one quota of an account.
type Status struct {
	Name  Name
	Limit int64 // may be Unlimited
	Own   bool  // the operator has set the limit for this account
	Used  int64
}

// Status returns all quotas of an account, in the order of [Names]. Until the cluster has reached kv.ThirdVersion, it
// returns only Objects and Bytes, because the other counters are not right before.
func (s *Service) Status(ctx context.Context, account string) (all []Status, err error) {
	for name := range numNames {
		if !name.isOfS3() && !kv.Reached(s.store, kv.ThirdVersion) {
			continue
		}
		q := Status{Name: name, Limit: s.Limit(account, name)}
		_, q.Own = (*s.set.Load())[account][name]
		if q.Used, err = s.Used(ctx, account, name); err != nil {
			return nil, err
		}
		all = append(all, q)
	}
	return all, nil
}

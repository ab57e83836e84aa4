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
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// SystemAccount owns the bucket of images and snapshots. It has no limits, because what it stores is charged to the
// accounts that own the images and snapshots.
const SystemAccount = "000000000000"

// Config holds the dependencies and settings of a Service.
type Config struct {
	Store    kv.Store
	Replica  kv.Store     // the node's own copy of Store, which can be read without a quorum; nil means Store
	Cached   int          // maximum number of accounts whose limits are cached; 0 means 16,384
	Defaults Limits       // replace the built-in defaults, for all accounts
	Logger   *slog.Logger // nil discards the log
}

// Service holds the quotas of all accounts. It is safe for concurrent use. A nil *Service has the built-in defaults and
// no meters: it serves the tests of packages for which quotas do not matter.
type Service struct {
	store    kv.Store
	replica  kv.Store
	cached   int
	log      *slog.Logger
	defaults Limits
	operator atomic.Pointer[operatorDefaults]
	follower *controlstore.Follower
	set      atomic.Pointer[accountLimits] // per-account overrides; replaced on every change

	mu           sync.Mutex
	meters       map[Name][]Meter
	reservations map[usageKey]*reservations
	sweepAt      int // number of reservations at which the idle ones are dropped
}

// Open returns a Service. It preloads the per-account limits if they fit in the cache, and watches them for changes
// until Close is called.
func Open(ctx context.Context, c Config) (_ *Service, err error) {
	if err := c.Defaults.Validate(); err != nil {
		return nil, err
	}
	s := &Service{
		store: c.Store, log: cmp.Or(c.Logger, slog.New(slog.DiscardHandler)),
		reservations: map[usageKey]*reservations{}, replica: cmp.Or(c.Replica, c.Store),
		cached: cmp.Or(c.Cached, 16384), defaults: maps.Clone(c.Defaults), meters: map[Name][]Meter{},
	}
	s.follower, err = controlstore.LoadAndWatch(ctx, c.Store, s.log,
		controlstore.Memory{Prefix: LimitsPrefix, What: "quotas", Load: s.load, Apply: s.apply})
	if err != nil {
		return nil, fmt.Errorf("quota: %w", err)
	}
	return s, nil
}

// Close stops watching the metadata store.
func (s *Service) Close() error {
	s.follower.Close()
	return nil
}

// Limit returns the limit of an account, which may be [Unlimited]. If the account's own limits are not in memory and
// cannot be read, Limit logs the error and returns 0, which admits nothing.
func (s *Service) Limit(account string, name Name) int64 {
	limit, err := s.limit(account, name)
	if err != nil {
		s.log.Error("cannot read an account's quotas; rejecting the requests that they limit",
			"account", account, "err", err)
	}
	return limit
}

// limit returns the first of these that is set: the account's override, the default for the operator's account, the
// configured default, and the built-in default.
func (s *Service) limit(account string, name Name) (int64, error) {
	switch {
	case account == SystemAccount:
		return Unlimited, nil
	case s == nil:
		return name.spec.Default, nil
	}
	own, err := s.limitsOf(account)
	if limit, ok := own[fieldOf(name)]; ok || err != nil {
		return limit, err
	}
	if op := s.operator.Load(); op != nil && op.account == account {
		if limit, ok := op.limits[name]; ok {
			return limit, nil
		}
	}
	if limit, ok := s.defaults[name]; ok {
		return limit, nil
	}
	return name.spec.Default, nil
}

type operatorDefaults struct {
	account string
	limits  Limits
}

// SetOperatorDefaults overrides some quota defaults for the operator's account.
func (s *Service) SetOperatorDefaults(account string, limits Limits) {
	s.operator.Store(&operatorDefaults{account, limits})
}

// Exceeded returns the error for a request that would take an account beyond a limit. Its kind is errs.Limit, and its
// reason is AWS's code. If the limit cannot be read, Exceeded returns the error of that read.
func (s *Service) Exceeded(account string, name Name) error {
	limit, err := s.limit(account, name)
	if err != nil {
		return err
	}
	if name.spec.Message != "" {
		return errs.New(errs.Limit, name.spec.Reason, name.spec.Message, limit)
	}
	return errs.New(errs.Limit, name.spec.Reason,
		"The request would exceed the quota '%s' of account %s, which is %d.", name, account, limit)
}

// CheckRetention returns [Service.Exceeded] if a compliance lock that expires at until exceeds the account's
// [RetentionDays] quota. Not even the operator can remove such a lock, so it commits the operator's storage for that
// long.
func (s *Service) CheckRetention(account string, now, until time.Time) error {
	// Clients compute the date by their own clocks, which signatures allow to be 15 minutes ahead.
	const day, skew = 24 * 60 * 60, 15 * 60
	limit, err := s.limit(account, RetentionDays)
	if err != nil || !until.After(now) {
		return err
	}
	if wholeDays := (until.Unix() - now.Unix() - skew) / day; wholeDays >= limit {
		return s.Exceeded(account, RetentionDays)
	}
	return nil
}

// Set overrides an account's limits, and restores the defaults for the quotas in reset. It is for operators and does
// not authorize.
func (s *Service) Set(ctx context.Context, account string, limits Limits, reset ...Name) error {
	row := []byte(LimitsPrefix + account)
	if _, ok := accountOf(row); !ok {
		return errs.New(errs.Invalid, "", "%q is not a 12-digit account ID", errs.Clip(account))
	}
	if err := limits.Validate(); err != nil {
		return err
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
func (s *Service) Accounts(ctx context.Context) (all []string, err error) {
	// Unless the cache is partial, it holds every account that has overrides.
	if set := s.set.Load(); !set.partial {
		return slices.Sorted(maps.Keys(set.byAccount)), nil
	}
	err = controlstore.View(ctx, s.replica, "quota.Accounts", func(v kv.View) error {
		it := v.Scan(kv.ScanOptions{Lower: []byte(LimitsPrefix), Upper: keys.PrefixEnd([]byte(LimitsPrefix))})
		for ok := it.First(); ok; ok = it.Next() {
			if account, ok := accountOf(it.Key()); ok {
				all = append(all, account)
			}
		}
		return it.Close()
	})
	return all, err
}

// Status is one quota of an account.
type Status struct {
	Name  Name
	Limit int64 // may be Unlimited
	Own   bool  // the operator has set the limit for this account
	Used  int64
}

// Status returns the given quotas of an account.
func (s *Service) Status(ctx context.Context, account string, names Names) (all []Status, err error) {
	own, err := s.limitsOf(account)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		q := Status{Name: name, Limit: s.Limit(account, name)}
		_, q.Own = own[fieldOf(name)]
		if q.Used, err = s.Used(ctx, account, name); err != nil {
			return nil, err
		}
		all = append(all, q)
	}
	return all, nil
}

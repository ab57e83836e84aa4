package object

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// accountQuotas enforces the quotas of accounts. The usage of an account is the sum of the counters of all its buckets,
// and no single commit can be conditioned on all of them. So this node computes the sum and adds every growth that it
// admits. The result is never less than the real usage, so on a single node a quota is never exceeded. The sum is
// computed again when it is older than useAge, and before a request is refused. With several nodes, each one sees the
// writes of the others with that delay.
type accountQuotas struct {
	any atomic.Bool // whether any account has a quota; if not, nothing is looked up

	mu     sync.Mutex
	limits map[string]Quota // nil when they must be read from the store
	use    map[string]*accountUsage
}

type accountUsage struct {
	mu   sync.Mutex
	used Quota     // the last sum, plus what was admitted since
	open Quota     // admitted, but not yet known to be committed or failed
	at   time.Time // time of the last sum
}

// maxUsageAge is the age at which a sum is computed again.
const maxUsageAge = 2 * time.Second

func accountQuotaKey(account string) []byte { return append([]byte(rows.CtlQuota), account...) }

// changed discards the cached quotas after one was changed.
func (q *accountQuotas) changed() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.limits = nil
	q.any.Store(true) // until they have been read
}

// accountLimit returns the quota of an account and its cached usage.
func (s *QuotaService) accountLimit(ctx context.Context, account string) (Quota, *accountUsage, error) {
	q := &s.accounts
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.limits == nil {
		limits, err := s.readAccountQuotas(ctx)
		if err != nil {
			return Quota{}, nil, err
		}
		q.limits = limits
		if q.use == nil {
			q.use = map[string]*accountUsage{}
		}
		q.any.Store(len(limits) > 0)
	}
	l, ok := q.limits[account]
	if !ok {
		return Quota{}, nil, nil
	}
	u := q.use[account]
	if u == nil {
		u = &accountUsage{}
		q.use[account] = u
	}
	return l, u, nil
}

// reserveInAccount counts growth against the quota of an account before it is committed. The caller must call done with
// the outcome of the commit.
func (s *QuotaService) reserveInAccount(ctx context.Context, account string, g growth) (done func(ok bool), err error) {
	if !s.accounts.any.Load() {
		return nothingReserved, nil
	}
	l, u, err := s.accountLimit(ctx, account)
	if err != nil || u == nil {
		return nothingReserved, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	objects, grown := max(g.objects, 0), max(g.bytes+g.parts, 0)
	fits := func() bool {
		return (l.Objects == 0 || objects == 0 || u.used.Objects+objects <= l.Objects) &&
			(l.Bytes == 0 || grown == 0 || u.used.Bytes+grown <= l.Bytes)
	}
	if time.Since(u.at) > maxUsageAge || !fits() {
		// The lock keeps other growth out until the sum is complete. Growth that is being committed now may be missing
		// in the sum, so it is added. If the sum has it already, it counts twice until the next sum.
		started := time.Now()
		used, err := s.sumAccountUsage(ctx, account)
		if err != nil {
			return nil, err
		}
		u.used = Quota{Objects: used.Objects + u.open.Objects, Bytes: used.Bytes + u.open.Bytes}
		u.at = started
	}
	if !fits() {
		return nil, quotaExceeded("account " + account)
	}
	u.used.Objects += objects
	u.used.Bytes += grown
	u.open.Objects += objects
	u.open.Bytes += grown
	return func(ok bool) {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.open.Objects -= objects
		u.open.Bytes -= grown
		if !ok {
			u.used.Objects -= objects
			u.used.Bytes -= grown
		}
	}, nil
}

// sumAccountUsage returns the sum of what the buckets of an account hold.
func (s *QuotaService) sumAccountUsage(ctx context.Context, account string) (Quota, error) {
	names, err := s.catalog.bucketNames(ctx, rows.AccountPrefix(account))
	if err != nil {
		return Quota{}, err
	}
	var sum Quota
	for _, name := range names {
		b, err := s.catalog.bucket(ctx, name)
		if errs.KindOf(err) == errs.NotFound {
			continue // the bucket is being created or deleted, and is empty
		} else if err != nil {
			return Quota{}, err
		}
		u, err := s.usage(ctx, b)
		if err != nil {
			return Quota{}, err
		}
		sum.Objects += u.quota().Objects
		sum.Bytes += u.quota().Bytes
	}
	return sum, nil
}

func (s *QuotaService) readAccountQuotas(ctx context.Context) (map[string]Quota, error) {
	limits := map[string]Quota{}
	err := s.catalog.scanControl(ctx, []byte(rows.CtlQuota), func(account string, value []byte) error {
		if iam.CheckAccountID(account) != nil {
			return nil // the row of a configuration with an ID, which older stores keep below the same prefix
		}
		var r rows.Quota
		if err := rows.Decode(value, &r); err != nil {
			return err
		}
		limits[account] = Quota(r)
		return nil
	})
	return limits, err
}

// SetAccountQuota limits what all buckets of an account hold together. It is for operators and does not authorize.
func (s *QuotaService) SetAccountQuota(ctx context.Context, account string, q Quota) error {
	return failed("object.SetAccountQuota", account, s.setAccountQuota(ctx, account, q))
}

func (s *QuotaService) setAccountQuota(ctx context.Context, account string, q Quota) error {
	if err := errors.Join(q.validate(), iam.CheckAccountID(account)); err != nil {
		return err
	}
	var batch kv.Batch
	if q.IsZero() {
		batch.Delete(accountQuotaKey(account))
	} else {
		batch.Put(accountQuotaKey(account), rows.Encode((*rows.Quota)(&q)))
	}
	_, err := s.kv.Commit(ctx, kv.Control, &batch)
	s.accounts.changed()
	return err
}

// AccountQuota returns the quota of an account and what its buckets hold.
func (s *QuotaService) AccountQuota(ctx context.Context, account string) (QuotaUsage, error) {
	limits, err := s.readAccountQuotas(ctx)
	var used Quota
	if err == nil {
		used, err = s.sumAccountUsage(ctx, account)
	}
	if err != nil {
		return QuotaUsage{}, failed("object.AccountQuota", account, err)
	}
	return QuotaUsage{Quota: limits[account], Account: account, Used: used}, nil
}

package quota

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// readTimeout limits a read of the replica.
const readTimeout = 30 * time.Second

// accountLimits holds the per-account limits that the operator has set. If they all fit in the cache, byAccount is
// complete and immutable. Otherwise partial is set and byAccount is filled on demand, with nil for an account that uses
// the defaults.
type accountLimits struct {
	partial   bool
	mu        sync.RWMutex // needed only if partial
	byAccount map[string]storedLimits
}

// replace replaces the cached limits of every account with all. If all is nil or too large, the cache starts empty.
func (s *Service) replace(all map[string]storedLimits) {
	if all == nil || len(all) > s.cached {
		s.set.Store(&accountLimits{partial: true, byAccount: map[string]storedLimits{}})
	} else {
		s.set.Store(&accountLimits{byAccount: all})
	}
}

func (s *Service) load(rows kv.Iterator, _ kv.Index) error {
	all := map[string]storedLimits{}
	// s.cached is the cache's capacity. One account beyond it makes replace choose a partial cache.
	for ok := rows.First(); ok && len(all) <= s.cached; ok = rows.Next() {
		if account, ok := accountOf(rows.Key()); ok {
			limits, err := decodeFields(rows.Value())
			if err != nil {
				return fmt.Errorf("account %s: %w", account, err)
			}
			all[account] = limits
		}
	}
	if err := rows.Close(); err != nil {
		return err
	}
	s.replace(all)
	return nil
}

func (s *Service) apply(ev kv.Event) {
	for _, put := range ev.Puts {
		if account, ok := accountOf(put.Key); ok {
			limits, err := decodeFields(put.Value)
			if err != nil {
				s.log.Error("cannot read an account's quotas; keeping the previous values", "account", account,
					"err", err)
				continue
			}
			s.change(func(all map[string]storedLimits) { all[account] = limits })
		}
	}
	for _, row := range ev.Deletes {
		if account, ok := accountOf(row); ok {
			s.change(func(all map[string]storedLimits) { delete(all, account) })
		}
	}
}

// change edits a copy of the limits. A partial cache is cleared instead, so that no read from before the change gets
// into it.
func (s *Service) change(edit func(map[string]storedLimits)) {
	var all map[string]storedLimits
	if set := s.set.Load(); !set.partial {
		all = maps.Clone(set.byAccount)
		edit(all)
	}
	s.replace(all)
}

// limitsOf returns the limits that the operator has set for an account, or nil.
func (s *Service) limitsOf(account string) (storedLimits, error) {
	set := s.set.Load()
	if !set.partial {
		return set.byAccount[account], nil
	}
	set.mu.RLock()
	limits, ok := set.byAccount[account]
	set.mu.RUnlock()
	if ok {
		return limits, nil
	}
	row := []byte(LimitsPrefix + account)
	id, ok := accountOf(row)
	if !ok {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	value, err := s.replica.Get(ctx, kv.Control, row)
	if err == nil {
		limits, err = decodeFields(value.Data)
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return nil, controlstore.Failed("quota.Limit", err)
	}
	set.mu.Lock()
	defer set.mu.Unlock()
	for other := range set.byAccount { // evict a random account
		if len(set.byAccount) < s.cached {
			break
		}
		delete(set.byAccount, other)
	}
	set.byAccount[id] = limits
	return limits, nil
}

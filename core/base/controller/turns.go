package controller

import (
	"cmp"
	"container/list"
	"context"
	"slices"
	"sync"
)

// SpareSlots is how many accounts can begin work at once while the long work of others holds all ordinary slots.
const SpareSlots = 4

// FairSemaphore is a semaphore that shares its slots fairly between accounts. Without contention, one account may hold
// all ordinary slots. A freed slot goes to the waiting account that holds the fewest, with ties broken round-robin.
// Spare slots are reserved for accounts that hold none, so that they need not wait for another account's work to
// finish. Callers within an account are served in FIFO order. FairSemaphore is safe for concurrent use.
type FairSemaphore struct {
	slots, spare int

	mu       sync.Mutex
	used     int
	accounts map[string]*accountSlots // the accounts that hold a slot or wait for one
	waiting  []*accountSlots          // accounts with waiters, in round-robin order
}

// accountSlots tracks one account's slots and waiters.
type accountSlots struct {
	account string
	held    int
	callers list.List // holds chan struct{}, which is closed when the caller has a slot
}

// NewFairSemaphore returns FairSemaphore with some ordinary and some spare slots.
func NewFairSemaphore(slots, spare int) *FairSemaphore {
	return &FairSemaphore{slots: slots, spare: spare, accounts: map[string]*accountSlots{}}
}

type accountKey struct{}

// ForAccount returns a context whose work is attributed to an account. A controller with Config.Account does this for
// each call of Reconcile. All unattributed work shares one pseudo-account.
func ForAccount(ctx context.Context, account string) context.Context {
	return context.WithValue(ctx, accountKey{}, account)
}

// AccountOf returns the account of a context from [ForAccount], such as that of Reconcile, or "".
func AccountOf(ctx context.Context) string {
	account, _ := ctx.Value(accountKey{}).(string)
	return account
}

// Do waits for a slot for the account of ctx, and runs f in that slot. If ctx is done first, Do returns its error.
func (t *FairSemaphore) Do(ctx context.Context, f func() error) error {
	account := AccountOf(ctx)
	if _, err := t.acquire(ctx, account); err != nil {
		return err
	}
	defer t.release(account)
	return f()
}

func (t *FairSemaphore) acquire(ctx context.Context, account string) (waited bool, err error) {
	t.mu.Lock()
	s := t.accounts[account]
	if s == nil {
		s = &accountSlots{account: account}
		t.accounts[account] = s
	}
	if t.used < t.slots { // a slot is free, so there are no waiters
		s.held++
		t.used++
		t.mu.Unlock()
		return false, nil
	}
	granted := make(chan struct{})
	if s.callers.Len() == 0 {
		t.waiting = append(t.waiting, s)
	}
	caller := s.callers.PushBack(granted)
	t.grant()
	t.mu.Unlock()

	// grant may have given this caller a spare slot at once, which does not count as waiting.
	select {
	case <-granted:
		return false, nil
	default:
	}
	select {
	case <-granted:
		return true, nil
	case <-ctx.Done():
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	// The slot was granted just as ctx ended. Give it back.
	case <-granted:
		t.free(s)
	default:
		s.callers.Remove(caller)
		t.requeue(s)
	}
	return true, ctx.Err()
}

func (t *FairSemaphore) release(account string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.free(t.accounts[account])
}

func (t *FairSemaphore) free(s *accountSlots) {
	s.held--
	t.used--
	t.requeue(s)
	t.grant()
}

// requeue puts an account behind the others that wait, or forgets it if it has no callers.
func (t *FairSemaphore) requeue(s *accountSlots) {
	t.waiting = slices.DeleteFunc(t.waiting, func(other *accountSlots) bool { return other == s })
	if s.callers.Len() > 0 {
		t.waiting = append(t.waiting, s)
	} else if s.held == 0 {
		delete(t.accounts, s.account)
	}
}

// grant gives the free slots to waiting callers.
func (t *FairSemaphore) grant() {
	for len(t.waiting) > 0 {
		s := slices.MinFunc(t.waiting, func(a, b *accountSlots) int { return a.held - b.held })
		// Stop if all slots are taken, or if only spare ones are left and every waiting account has a slot.
		if t.used >= t.slots+t.spare || t.used >= t.slots && s.held > 0 {
			return
		}
		s.held++
		t.used++
		close(s.callers.Remove(s.callers.Front()).(chan struct{}))
		t.requeue(s)
	}
}

// RoundRobin returns tasks in round-robin order by account: the first task of each account, then the second, and
// so on. In each round, accounts with fewer tasks come first. It is for a job that works through a list by itself.
func RoundRobin[T any](tasks []T, account func(T) string) []T {
	type turn struct {
		task    T
		account string
		round   int
	}
	turns, count := make([]turn, len(tasks)), map[string]int{}
	for k, task := range tasks {
		a := account(task)
		turns[k] = turn{task, a, count[a]}
		count[a]++
	}
	slices.SortStableFunc(turns, func(a, b turn) int {
		return cmp.Or(a.round-b.round, count[a.account]-count[b.account])
	})
	ordered := make([]T, len(tasks))
	for k, t := range turns {
		ordered[k] = t.task
	}
	return ordered
}

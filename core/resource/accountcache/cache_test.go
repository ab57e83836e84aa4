package accountcache_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/aureole-cloud/aureole/core/resource/accountcache"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// account has the commits that its load was told of.
type account = accountcache.Account

// service has accounts that weigh ten times the length of their ids.
type service struct {
	accountcache.Cache
	read    func() error
	dropped []string
}

func newService(limit int) *service {
	s := &service{read: func() error { return nil }}
	s.Lock, s.Limit, s.MaxWeight = new(sync.Mutex), limit, 20
	s.Drop = func(a *account) { s.dropped = append(s.dropped, a.ID) }
	s.Read = func(context.Context, string) (accountcache.Merge, error) {
		return func(a *account, missed []kv.Event) (int, error) {
			a.Value = missed
			return 10 * len(a.ID), nil
		}, s.read()
	}
	return s
}

func TestCallersShareALoadThatLearnsOfTheCommitsMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, results := newService(100), make(chan error)
		s.read = func() error { return <-results }
		for _, want := range []error{kv.ErrFailed, nil} {
			var callers sync.WaitGroup
			for range 3 {
				callers.Go(func() {
					a, err := s.Load("a")
					if !errors.Is(err, want) || err == nil && !reflect.DeepEqual(a.Value, []kv.Event{{Index: 7}}) {
						t.Errorf("Load = %+v, %v; want the commit 7, or %v", a, err, want)
					}
				})
			}
			synctest.Wait()
			s.Lock.Lock()
			s.Applied(kv.Event{Index: 7})
			if s.Get("a") != nil || !s.Follows("a") {
				t.Error("an account that is being loaded counts as loaded, or is not followed")
			}
			s.Lock.Unlock()
			results <- want // a second read would never end
			callers.Wait()
			if s.Follows("a") != (want == nil) || !slices.Equal(s.dropped, []string{"a"}) {
				t.Errorf("after the result %v: followed %v, dropped %v", want, s.Follows("a"), s.dropped)
			}
		}
	})
}

func TestFewAccountsAreReadAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, begun, end := newService(1000), make(chan struct{}, 20), make(chan struct{})
		s.read = func() error { begun <- struct{}{}; <-end; return nil }
		for n := range 20 {
			go func() { testutil.MustGet(s.Load(fmt.Sprint(n)))(t) }()
		}
		synctest.Wait()
		if len(begun) != 8 {
			t.Errorf("%d reads at a time, want 8", len(begun))
		}
		close(end)
	})
}

func TestTrimSparesWhatIsPinnedKeptOrUsed(t *testing.T) {
	s := newService(50)
	s.Keep = func(id string) bool { return id == "k" }
	pinned := testutil.MustGet(s.Load("p"))(t)
	for _, id := range []string{"k", "u", "a", "b"} {
		testutil.MustGet(s.Load(id))(t).Unpin()
	}
	s.Get("u").Touch()
	testutil.MustGet(s.Load("a large account"))(t).Unpin()
	if !slices.Equal(s.dropped, []string{"a", "b"}) || s.Weight() != 50 {
		t.Fatalf("dropped %v, and the rest weighs %d; want a and b, and 50", s.dropped, s.Weight())
	}
	s.Grow("a large account", -145)
	pinned.Unpin()
	if s.Weight() != 35 {
		t.Errorf("weight %d after the large account has shrunk to 5, want 35", s.Weight())
	}
	s.Clear()
	if s.Len() != 1 || s.Get("k") == nil || s.Weight() != 10 {
		t.Errorf("after Clear, %d accounts weigh %d; want k alone", s.Len(), s.Weight())
	}
}

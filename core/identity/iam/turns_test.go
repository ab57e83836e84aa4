package iam_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// slowCommits is a store that counts its commits, each of which takes a second.
type slowCommits struct {
	kv.Store
	count atomic.Int64
}

func (s *slowCommits) Commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	time.Sleep(time.Second)
	s.count.Add(1)
	return s.Store.Commit(ctx, shard, b)
}

func TestChangeDoesNotWaitForAllChangesOfAnotherAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCloud()
		store := &slowCommits{Store: c.store(t)}
		s := open(t, c.config(t, store))
		create := func(account, name string) {
			if _, _, err := s.CreateUser(t.Context(), name, iam.CreateUserOptions{AccountID: account}); err != nil {
				t.Error(err)
			}
		}
		var flood sync.WaitGroup
		defer flood.Wait()
		for n := range 20 {
			flood.Go(func() { create("111111111111", fmt.Sprint("a", n)) })
		}
		synctest.Wait()
		before := store.count.Load()
		create("222222222222", "b")
		if n := store.count.Load() - before; n > 2 {
			t.Errorf("beside 20 changes of another account a change ended after %d commits, want 2", n)
		}
	})
}

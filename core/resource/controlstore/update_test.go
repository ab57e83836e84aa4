package controlstore_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestConcurrentUpdatesLoseNoChange(t *testing.T) {
	const writers = 32
	store, row := localtest.Open(t, vfs.NewMem()), []byte("number")
	var done sync.WaitGroup
	for range writers {
		done.Go(func() {
			err := controlstore.UpdateView(t.Context(), store, "increment", func(v kv.View, b *kv.Batch) error {
				old, err := v.Get(row)
				if err != nil && !errors.Is(err, kv.ErrNotFound) {
					return err
				}
				n, _ := strconv.Atoi(string(old.Data)) // zero for the absent row
				b.IfRevision(row, old.Revision)
				b.Put(row, []byte(strconv.Itoa(n+1)))
				return nil
			})
			if err != nil {
				t.Errorf("UpdateView: got %v, want no error", err)
			}
		})
	}
	done.Wait()
	if got, err := store.Get(t.Context(), kv.Control, row); err != nil || string(got.Data) != strconv.Itoa(writers) {
		t.Errorf("after %d increments: got %q, %v, want %d", writers, got.Data, err, writers)
	}
}

// conflicting is a store whose first commits fail with a conflict. It is also a cache that records its calls.
type conflicting struct {
	kv.Store
	conflicts, commits, catchUps int
	awaited                      kv.Index
}

func (s *conflicting) Commit(context.Context, kv.Shard, *kv.Batch) (kv.Result, error) {
	if s.commits++; s.commits <= s.conflicts {
		return kv.Result{}, &kv.ConditionError{}
	}
	return kv.Result{Index: 7}, nil
}

func (s *conflicting) CatchUp(context.Context) error { s.catchUps++; return nil }

func (s *conflicting) Await(_ context.Context, index kv.Index) error { s.awaited = index; return nil }

func putRow(b *kv.Batch) error { b.Put([]byte("row"), nil); return nil }

func TestUpdateKeepsCachesCurrent(t *testing.T) {
	s := &conflicting{conflicts: 2}
	if err := controlstore.Update(t.Context(), s, "put", putRow, s); err != nil || s.catchUps != 2 || s.awaited != 7 {
		t.Errorf("Update after 2 conflicts: got %v, %d catch-ups and a wait for commit %d, want no error, 2 and 7",
			err, s.catchUps, s.awaited)
	}
}

func TestUpdateGivesUpWithARetryableError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &conflicting{conflicts: 1000}
		err := controlstore.Update(t.Context(), s, "put", putRow)
		if errs.KindOf(err) != errs.Unavailable || errs.ReasonOf(err) != "RequestLimitExceeded" || s.commits != 64 {
			t.Errorf("Update that always conflicts: got %v after %d commits, want RequestLimitExceeded after 64", err,
				s.commits)
		}
	})
}

func TestUpdateDoesNotCommitAFailedPlan(t *testing.T) {
	s, refusal := &conflicting{}, errs.New(errs.Invalid, "Refused", "No.")
	err := controlstore.Update(t.Context(), s, "put", func(b *kv.Batch) error {
		return errors.Join(putRow(b), refusal)
	})
	if !errors.Is(err, refusal) || s.commits != 0 {
		t.Errorf("Update with a plan that fails: got %v and %d commits, want the plan's error and none", err, s.commits)
	}
}

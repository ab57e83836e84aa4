package remote

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/aureole-cloud/aureole/storage/kv"
)

func TestJoinedBatchesKeepTheirOwnReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := joiner{delay: commitDelay, maxLen: jointLen}
		j.commit = func(_ *kv.Batch, reserve kv.Reserve) (kv.Result, error) {
			if reserve != kv.ReserveAll {
				return kv.Result{}, kv.ErrNoSpace
			}
			return kv.Result{Index: 1}, nil
		}
		var commits sync.WaitGroup
		for level := range kv.ReserveAll + 1 {
			commits.Go(func() {
				var b kv.Batch
				b.Put(fmt.Append(nil, level), nil)
				_, err := j.Commit(kv.WithReserve(t.Context(), level), &b)
				if (err == nil) != (level == kv.ReserveAll) {
					t.Errorf("a commit at level %d returned %v, want success only for ReserveAll", level, err)
				}
			})
		}
		commits.Wait()
	})
}

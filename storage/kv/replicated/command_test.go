package replicated_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer"
)

func TestOversizedBatchIsRefusedBeforeItIsAllocated(t *testing.T) {
	const n = 4 * kv.MaxBatchSize
	for _, counts := range [][]uint64{{n}, {0, n}} {
		d, b := &peer.Decoder{Rest: append(peer.Message{}.Uint(counts...), make([]byte, n)...)}, new(kv.Batch)
		replicated.DecodeBatch(d, b)
		if d.Err == nil || cap(b.Conds)+cap(b.Ops) > 0 {
			t.Errorf("the counts %d have allocated %d entries, with the error %v", counts, cap(b.Conds)+cap(b.Ops), d.Err)
		}
	}
}

package replicated

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

func emptyStore(t *testing.T) *local.Store {
	cfg := local.Default("store")
	cfg.FS, cfg.Shards, cfg.MemTableBytes = vfs.NewMem(), 2, 256<<10
	st := testutil.MustGet(local.Open(cfg))(t)
	t.Cleanup(func() { testutil.Must(t, st.Close()) })
	return st
}

// logOfTerms returns a log with an entry for each term but 0, which stands for a lost entry. Each entry writes its
// index and term to the row "last".
func logOfTerms(t *testing.T, terms ...uint64) *local.Store {
	st := emptyStore(t)
	log := &logStore{st: &Store{cfg: Config{Log: st}, lifetime: t.Context()}}
	for i, term := range terms {
		if term == 0 {
			continue
		}
		c := command{format: commandBatch, term: term, batch: new(kv.Batch)}
		c.batch.Put([]byte("last"), fmt.Appendf(nil, "entry %d of term %d", i+1, term))
		testutil.Must(t, log.StoreLog(&raft.Log{Index: uint64(i + 1), Term: term, Data: c.encode()}))
	}
	return st
}

func TestSalvageContinuesADamagedLogOnlyWithTheSameHistory(t *testing.T) {
	for want, second := range map[string][]uint64{
		"entry 5 of term 2": {1, 2, 2, 2},
		"entry 2 of term 2": {1, 1, 1, 1}, // the log of a deposed leader
	} {
		state, logs := emptyStore(t), []*local.Store{logOfTerms(t, 1, 2, 0, 2, 2), logOfTerms(t, second...)}
		testutil.MustGet(state.Apply(t.Context(), 0, nil, 1))(t)
		for range 2 {
			salvageErr := Salvage(t.Context(), state, nil, logs, slog.New(slog.DiscardHandler))
			v, err := state.Get(t.Context(), 0, []byte("last"))
			if err = errors.Join(salvageErr, err); err != nil || string(v.Data) != want {
				t.Errorf("with a second log of the terms %v, the state has %q (%v), want %q", second, v.Data, err, want)
			}
		}
	}
}

package share

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestFewNodesResumeAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRouter(localtest.Open(t, vfs.NewMem()), rules)
		ask := func(node string, want error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			if err := r.AwaitResumeSlot(ctx, node); !errors.Is(err, want) {
				t.Fatalf("the node %s got %q, want %q", node, err, want)
			}
		}
		ask("0", ErrQueued) // until the rows are read
		testutil.Must(t, r.list(t.Context(), derived.Open(r.store, "test", "")))
		for n := range 2 * maxResuming { // a second call takes no further turn
			ask(fmt.Sprint(n/2), ErrNoSession)
		}
		ask("first", ErrQueued)
		ask("second", ErrQueued)
		testutil.MustGet(r.Resume(t.Context(), "0", 0, nil))(t)
		ask("second", ErrQueued)
		ask("first", ErrNoSession)
		time.Sleep(slotTimeout) // the other nodes have died
		ask("second", ErrNoSession)
	})
}

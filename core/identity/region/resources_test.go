package region

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// namedLinks is a service whose resources consist only of their links.
type namedLinks struct {
	Resources
	exist map[string]bool
}

func (n namedLinks) Export(_ context.Context, _, name string) (Copy, error) {
	if n.exist[name] {
		return Copy{Link: name}, nil
	}
	return Copy{}, nil
}

func TestOnlyTheOldestConfirmedDeletionsAreForgotten(t *testing.T) {
	a, b := startPair(t)
	ctx, things := t.Context(), namedLinks{exist: map[string]bool{}}
	a.Replicate("things", things)
	b.Replicate("things", namedLinks{})
	var want []string
	for n := range maxSettled + 5 {
		r := Resource{account, "things", fmt.Sprintf("%04d", n)}
		things.exist[r.Name] = true
		testutil.MustGet(a.export(ctx, r))(t)
		things.exist[r.Name] = n == 0
		if n == 1 { // the peer does not learn of this deletion
			testutil.MustGet(a.export(ctx, r))(t)
		} else {
			testutil.MustGet(a.sync(ctx, r, false))(t)
		}
		if n < 2 || n >= 5 {
			want = append(want, r.Name)
		}
	}
	all := Resource{Account: account, Service: "things"}
	testutil.Must(t, a.forgetOldestDeletions(ctx, all))
	if got := testutil.MustGet(a.recordedNames(ctx, all, 2*maxSettled))(t); !slices.Equal(got, want) {
		t.Errorf("%d records remain, beginning with %q; want %d, beginning with %q", len(got), got[:4], len(want), want[:4])
	}
}

package balancer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestResultsOfHostsMustBeReadableAndBounded(t *testing.T) {
	row := func(targets, text int) []byte {
		id := TargetID{ID: "fda0:7e01:e600:1111:2222:3333:4444:5555", Port: 65535}
		h := Health{id, UnhealthyDraining, "Target.ResponseCodeMismatch", strings.Repeat("x", text)}
		return testutil.MustGet(observedTable.Encode(new(slices.Repeat([]Observation{{h, time.Now()}}, targets))))(t)
	}
	for what, c := range map[string]struct {
		value []byte
		want  bool
	}{
		"no results":       {testutil.MustGet(observedTable.Encode(new([]Observation)))(t), true},
		"a full group":     {row(MaxTargets, 100), true},
		"too many results": {row(MaxTargets+1, 0), false},
		"a huge text":      {row(1, 1<<20), false},
		"a truncated row":  {row(1, 0)[:20], false},
		"an empty row":     {nil, false},
	} {
		if got := ValidObserved(c.value); got != c.want {
			t.Errorf("%s: valid is %t, want %t", what, got, c.want)
		}
	}
}

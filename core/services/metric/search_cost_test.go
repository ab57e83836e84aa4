package metric

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestSearchPaysForMetricsThatDoNotMatch(t *testing.T) {
	const owner = "111111111111"
	s := openStore(t, vfs.NewMem(), 10)
	cost := func() int {
		_, steps, err := s.evaluate(t.Context(), owner, []Query{{ID: "a", Expression: "SEARCH('{n,x}', 'Sum')"}}, 0, 60)
		want(t, "the error", err, "<nil>")
		return steps
	}
	before := cost()
	want(t, "the error", s.Put(t.Context(), owner, "n", []Datum{datum("m", 1, 0)}), "<nil>")
	if after := cost(); after <= before {
		t.Errorf("a search costs %d steps with a metric to skip, want more than %d", after, before)
	}
}

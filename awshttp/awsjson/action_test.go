package awsjson

import (
	"strings"
	"testing"
)

func TestLongListIsRefusedBeforeItTakesMemory(t *testing.T) {
	var in struct {
		Text string
		List []struct{ Inner []int }
	}
	body := func(items int) string {
		return `{"Text":"\"[` + strings.Repeat(",", 20_000) + `\\","List":[` +
			strings.Repeat(`{"Inner":[1,2,3]},`, items-1) + "{}]}"
	}
	if err := decodeJSON(body(10_001), &in, "Invalid"); err == nil || in.List != nil {
		t.Errorf("10,001 items gave %v after decoding %d, want a refusal at once", err, len(in.List))
	}
	if err := decodeJSON(body(10_000), &in, "Invalid"); err != nil {
		t.Errorf("10,000 items gave %v, want success", err)
	}
}

package cloudtrail

import (
	"strings"
	"testing"
)

func TestPaddingHidesNoParameter(t *testing.T) {
	for _, input := range []string{
		"Name=a;b" + strings.Repeat("&", maxDocument), `{"Name":"a;b"}` + strings.Repeat(" ", maxDocument),
	} {
		if got := parameters(input); got["Name"] != "a;b" {
			t.Errorf("%.20s: %v", input, got)
		}
	}
}

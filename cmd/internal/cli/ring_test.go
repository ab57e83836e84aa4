package cli

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

func TestOverloadOfAClusterIsShownAsUnlimited(t *testing.T) {
	shown := map[float64]string{0.1: "overload 10 %", datadir.ClusterOverload: "overload unlimited"}
	for overload, want := range shown {
		var out strings.Builder
		err := printRing(&out, adminapi.Ring{Overload: overload})
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("the ring is printed as %q, %v; want %q", out.String(), err, want)
		}
	}
}

package instancetype_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestBandwidthIsWhatTheTypeStates(t *testing.T) {
	for text, want := range map[string]int{"Up to 12.5 Gigabit": 12500, "50 Megabit": 50, "Unlimited": 0} {
		if got := (&instancetype.Type{Network: text}).Mbps(); got != want {
			t.Errorf("%q is %d Mbit/s, want %d", text, got, want)
		}
	}
	for _, builtin := range testutil.MustGet(instancetype.New())(t).All() {
		if builtin.Mbps() == 0 {
			t.Errorf("%s with %q has no limit, want one", builtin.Name, builtin.Network)
		}
	}
}

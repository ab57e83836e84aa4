package observe_test

import (
	"strconv"
	"testing"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
)

func TestDenialsOfOneAccountDoNotDisplaceThoseOfAnother(t *testing.T) {
	var d observe.Denials
	d.Observe(&awshttp.Event{Status: 403, Account: "quiet", RequestID: "first"})
	for i := range 10_000 {
		d.Observe(&awshttp.Event{Status: 403, Account: "loud", RequestID: strconv.Itoa(i)})
	}
	for _, tc := range []struct {
		account, id string
		kept        bool
	}{{"quiet", "first", true}, {"loud", "9999", true}, {"loud", "5000", false}, {"loud", "first", false}} {
		if _, err := d.Why(t.Context(), tc.account, tc.id); (err == nil) != tc.kept {
			t.Errorf("Why(%s, %s) returned %v, want kept=%v", tc.account, tc.id, err, tc.kept)
		}
	}
}

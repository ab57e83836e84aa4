package cluster

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestOnlyReportsWithManyListingsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2100*time.Millisecond)
		defer cancel()
		pace := rate.NewLimiter(1000, 1000)
		for _, c := range []struct{ listings, want int }{{200, 15}, {3, 100}} {
			report := testutil.MustGet(json.Marshal(metric.Report{Listings: make([]metric.Listing, c.listings)}))(t)
			taken := 0
			for taken < 100 && paceListings(ctx, pace, report) == nil {
				taken++
			}
			if taken != c.want {
				t.Errorf("of 100 reports with %d listings, %d were taken, want %d", c.listings, taken, c.want)
			}
		}
	})
}

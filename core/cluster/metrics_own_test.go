package cluster

import (
	"context"
	"testing"

	"github.com/aureole-cloud/aureole/core/services/metric"
)

func TestHostReportsOnlyItsOwnLoad(t *testing.T) {
	var r metric.Report
	for _, node := range []string{"", "other", "host"} {
		r.Listings = append(r.Listings, metric.Listing{Source: metric.OperatorSource(node)})
	}
	servesAll := func(context.Context, string, string) (bool, error) { return true, nil }
	err := dropForeign(t.Context(), "host", &r, servesAll)
	if err != nil || len(r.Listings) != 1 || r.Listings[0].Dimensions[0].Value != "host" {
		t.Errorf("the report keeps %v, %v, want only the listing of the host", r.Listings, err)
	}
}

package ec2api

import (
	"context"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/model"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestFilterOnTheOwnerReadsOnlyThatOwnersRecords(t *testing.T) {
	for _, tc := range []struct {
		name         string
		values, want []string
	}{
		{"owner-id", []string{"1", "2"}, []string{"1", "2"}},
		{"owner-id", []string{"1", "2*"}, nil},
		{"name", []string{"1"}, nil},
	} {
		c := new(Call)
		c.common.Filters = []model.Filter{{Name: &tc.name, Values: tc.values}}
		var got []string
		each := func(_ context.Context, sel records.Selection, _ func(string, tags.Set) bool) error {
			got = sel.Owners
			return nil
		}
		testutil.Must(t, recordSource[string, string](t.Context(), c, nil, each, nil).walk("", nil))
		if !slices.Equal(got, tc.want) {
			t.Errorf("the filter %s=%v selects the owners %v, want %v", tc.name, tc.values, got, tc.want)
		}
	}
}

package cloudtrail

import (
	"testing"

	"github.com/aureole-cloud/aureole/core/services/audit"
)

func TestOwnerOfASourceDoesNotLearnTheDestination(t *testing.T) {
	for name, want := range map[string]any{"CopyObject": nil, "ReEncrypt": nil, "GetObject": "parameters"} {
		if got := forOwner(audit.Record{Name: name, Request: "parameters"}, "owner").Request; got != want {
			t.Errorf("the owner's record of %s has the parameters %v, want %v", name, got, want)
		}
	}
}

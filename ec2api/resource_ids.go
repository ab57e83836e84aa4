package ec2api

import (
	"github.com/aureole-cloud/aureole/core/ids"
)

// checkIDs returns an error for the first ID that is not a valid ID of kind k.
func checkIDs(k ids.Kind, list ...string) error {
	return ids.Require(k, list...)
}

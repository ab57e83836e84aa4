package systembucket

import (
	"maps"
	"strconv"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// withCreationKey returns a principal with the condition key that S3's own requests have in an upload. Policies use
// the key to insist on conditional writes. Only the request that completes an upload creates the object.
func withCreationKey(who iam.Principal, creates bool) iam.Principal {
	keys := iam.RequestKeys{}
	if who.Facts != nil {
		maps.Copy(keys, who.Facts.Conditions())
	}
	keys["s3:objectcreationoperation"] = []string{strconv.FormatBool(creates)}
	who.Facts = keys
	return who
}

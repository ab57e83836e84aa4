package systembucket

import (
	"maps"
	"strconv"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// withCreationKey returns who with the condition key s3:ObjectCreationOperation set, as in S3's own upload requests.
// Policies use the key to require conditional writes. creates is true only for the request that completes an upload.
func withCreationKey(who iam.Principal, creates bool) iam.Principal {
	keys := iam.RequestKeys{}
	if who.ContextKeys != nil {
		maps.Copy(keys, who.ContextKeys.Conditions())
	}
	keys["s3:objectcreationoperation"] = []string{strconv.FormatBool(creates)}
	who.ContextKeys = keys
	return who
}

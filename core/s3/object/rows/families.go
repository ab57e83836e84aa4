package rows

import (
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
)

// Families says whose budget this package's rows in the control shard count for.
func Families() []controlstore.Family {
	bucket := func(key, _ []byte) []byte {
		d := keys.Decode(key[len(CtlConfig):])
		return NameKey(d.String())
	}
	// An account, a bucket or a node has at most one small row of each of the other kinds.
	return append(controlstore.Unowned("s3."),
		controlstore.Family{Prefix: CtlName, Weight: controlstore.Indexed, Owner: controlstore.Field("a")},
		controlstore.Family{Prefix: ctlAccount, Owner: controlstore.Field("a")},
		controlstore.Family{Prefix: CtlConfig, Weight: controlstore.Parsed, Parent: bucket},
		controlstore.Family{Prefix: CtlConfigList, Parent: bucket})
}

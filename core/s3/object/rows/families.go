package rows

import (
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// families declares which account's metadata budget each of this package's control shard rows is charged to.
func families() []controlstore.Family {
	// A configuration row has its bucket's owner. CtlConfig and CtlConfigList have the same length, so this serves
	// both.
	bucket := func(key, _ []byte) []byte {
		d := keys.Decode(key[len(CtlConfig):])
		return NameKey(d.String())
	}
	// An account, a bucket or a node has at most one small row of each of the other kinds.
	return append(slices.Concat(controlstore.Unowned("s3."), controlstore.Uncounted(CtlAccess, ctlCount)),
		// "a" is the stored name of Bucket.Account.
		controlstore.Family{Prefix: CtlName, Weight: controlstore.Indexed, Owner: controlstore.Field("a")},
		controlstore.Family{Prefix: CtlAccount, Owner: controlstore.Field("a")},
		controlstore.Family{Prefix: CtlConfig, Weight: controlstore.Parsed, Parent: bucket},
		controlstore.Family{Prefix: CtlConfigList, Parent: bucket})
}

// Declaration declares the rows of S3 in the control shard.
func Declaration() table.Declaration {
	return table.Declaration{
		// Compute-only hosts get only the rows that map buckets to shards.
		Prefixes: []string{"s3."}, Families: families(), Hosts: share.Broadcast(CtlShards, CtlSpread),
		Tagged: []table.Tagged{{Service: "s3", Each: eachBucket}},
		Meters: []meter.Meter{{Prefix: CtlName, Read: meterBucket}}, Products: meter.Products{product()},
	}
}

func eachBucket(_ context.Context, v kv.View, account string, found func(string, tags.Set)) (err error) {
	prefix := AccountPrefix(account)
	it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		name := string(it.Key()[len(prefix):])
		var value kv.Value
		var b Bucket
		// Read the bucket's primary record, not the copy in the per-account list.
		if value, err = v.Get(NameKey(name)); err == nil {
			err = Decode(value.Data, &b)
		}
		found(name, b.tagSet())
	}
	return errors.Join(err, it.Close())
}

package object

import (
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
)

// These prefixes, followed by a bucket name, identify the bucket's background jobs during compromise recovery.
const (
	lifecycleWork    = "s3:lifecycle/"
	notificationWork = "s3:notifications/"
	replicationWork  = "s3:replication/"
)

// Work identifies the inventory's background work during compromise recovery.
func (n InventoryName) Work() string { return "s3:inventory/" + n.Bucket + "/" + n.ID }

// Declaration declares S3's rows in the control shard, including which bucket configurations grant access or start
// background jobs.
func Declaration() table.Declaration {
	d := rows.Declaration()
	d.Authority = []table.AuthorityRows{
		{Prefix: rows.CtlConfig, Read: func(key, _ []byte) ([]table.Authority, error) {
			name := keys.Decode(key[len(rows.CtlConfig):])
			// The key holds the bucket name, then one byte for the kind of configuration.
			return configAuthority(name.String(), BucketConfig(key[len(key)-1])), nil
		}},
		{Prefix: rows.CtlConfigList, Read: func(key, _ []byte) ([]table.Authority, error) {
			n, ok := InventoryOfRow(key)
			return table.ActsLater(ok, n.Work(), "writes inventory reports to another bucket"), nil
		}},
	}
	return d
}

func configAuthority(bucket string, kind BucketConfig) []table.Authority {
	switch kind {
	case ConfigPolicy:
		return table.GrantsAccess(true, "s3:bucket-policy/"+bucket, "is a resource policy")
	case ConfigACL:
		return table.GrantsAccess(true, "s3:bucket-acl/"+bucket, "is an ACL")
	case ConfigOwnership:
		return table.GrantsAccess(true, "s3:object-ownership/"+bucket, "decides whether the ACLs of objects apply")
	case ConfigWebsite:
		return table.GrantsAccess(true, "s3:website/"+bucket, "serves or redirects visitors")
	case ConfigLogging:
		return table.GrantsAccess(true, "s3:access-logs/"+bucket, "writes access logs to another bucket")
	case ConfigLifecycle:
		return table.ActsLater(true, lifecycleWork+bucket, "deletes or transitions objects")
	case ConfigNotification:
		return table.ActsLater(true, notificationWork+bucket, "sends event notifications")
	case ConfigReplication:
		return table.ActsLater(true, replicationWork+bucket, "copies objects and delete markers to other buckets")
	}
	return nil
}

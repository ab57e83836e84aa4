package object

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ConfigService reads, validates and writes the configuration of buckets, such as policies, versioning and lifecycle
// rules, and the public access blocks of accounts.
type ConfigService struct {
	kv                kv.Store
	catalog           *catalog
	access            *authorizer
	iam               Authority
	kms               *kms.Service
	quotas            *QuotaService
	notifier          *notify.Sender
	replication       *replication.Worker
	dialect           *compat.Dialect
	defaultEncryption EncryptionMethod
	minimumTransition string
}

// BucketConfig is a kind of bucket configuration: one document that is put, read and deleted as a whole.
type BucketConfig uint8

// The kinds of configuration. Their numbers are stored.
const (
	ConfigPolicy       BucketConfig = 1 // an IAM policy, as JSON
	ConfigCORS         BucketConfig = 2 // []CORSRule, as JSON
	ConfigPublicAccess BucketConfig = 3 // PublicAccessBlock, as JSON
	ConfigACL          BucketConfig = 4 // the bucket's access control list, encoded; see BucketACL
	ConfigOwnership    BucketConfig = 5 // an Ownership that was set explicitly; see Ownership

	// Object writes do not depend on the following kinds. Background work, websites and responses use them.

	ConfigLifecycle    BucketConfig = 20 // Lifecycle, as JSON
	ConfigPayment      BucketConfig = 21 // "BucketOwner" or "Requester"
	ConfigAcceleration BucketConfig = 22 // "Enabled" or "Suspended"
	ConfigWebsite      BucketConfig = 23 // Website, as JSON
	ConfigLogging      BucketConfig = 24 // Logging, as JSON
	ConfigNotification BucketConfig = 25 // Notifications, as JSON
	ConfigReplication  BucketConfig = 26 // replication.StoredConfig, as JSON
	ConfigABAC         BucketConfig = 27 // "Enabled", or absent

	configLink BucketConfig = 28 // bucketLink, as JSON; no request reads or writes it
)

// configRule holds the permissions that a kind of configuration needs, and its limits.
type configRule struct {
	get, put, del string // actions
	absent        errs.Reason
	message       string // message of the error when the bucket has none
	limit         int    // maximum size in bytes
}

const (
	maxConfigSize = 256 << 10 // bytes
	maxRules      = 1 << 20   // bytes of a document with up to 1000 rules

	noConfiguration = "The specified configuration does not exist."
)

var configRules = [...]configRule{
	ConfigPolicy: {actGetPolicy, actPutPolicy, actDeletePolicy, NoSuchBucketPolicy,
		"The bucket policy does not exist", policy.MaxDocument},
	ConfigCORS: {actGetCORS, actPutCORS, actPutCORS, NoSuchCORSConfiguration,
		"The CORS configuration does not exist", maxConfigSize},
	ConfigPublicAccess: {actGetPublicAccess, actPutPublicAccess, actPutPublicAccess, NoSuchPublicAccessBlock,
		"The public access block configuration was not found", maxConfigSize},
	ConfigACL: {actGetBucketACL, actPutBucketACL, actPutBucketACL, NoSuchOwnership, "", maxConfigSize},
	ConfigOwnership: {actGetOwnership, actPutOwnership, actPutOwnership, NoSuchOwnership,
		"The bucket ownership controls were not found", maxConfigSize},
	ConfigLifecycle: {actGetLifecycle, actPutLifecycle, actPutLifecycle, NoSuchLifecycle,
		"The lifecycle configuration does not exist", maxRules},
	ConfigPayment: {"s3:GetBucketRequestPayment", "s3:PutBucketRequestPayment", "s3:PutBucketRequestPayment",
		NoSuchConfiguration, noConfiguration, maxConfigSize},
	ConfigAcceleration: {"s3:GetAccelerateConfiguration", "s3:PutAccelerateConfiguration",
		"s3:PutAccelerateConfiguration", NoSuchConfiguration, noConfiguration, maxConfigSize},
	ConfigWebsite: {"s3:GetBucketWebsite", "s3:PutBucketWebsite", "s3:DeleteBucketWebsite", NoSuchWebsite,
		"The specified bucket does not have a website configuration", maxConfigSize},
	ConfigLogging: {"s3:GetBucketLogging", "s3:PutBucketLogging", "s3:PutBucketLogging", NoSuchConfiguration,
		noConfiguration, maxConfigSize},
	ConfigNotification: {"s3:GetBucketNotification", "s3:PutBucketNotification", "s3:PutBucketNotification",
		NoSuchConfiguration, noConfiguration, maxConfigSize},
	ConfigReplication: {"s3:GetReplicationConfiguration", "s3:PutReplicationConfiguration",
		"s3:PutReplicationConfiguration", NoSuchReplication, "The replication configuration was not found", maxRules},
	ConfigABAC: {"s3:GetBucketAbac", "s3:PutBucketAbac", "s3:PutBucketAbac", NoSuchConfiguration,
		noConfiguration, maxConfigSize},
}

// known reports whether the kind exists. If it does not, a newer release has stored it.
func (k BucketConfig) known() bool {
	return k == configLink || int(k) < len(configRules) && configRules[k].get != ""
}

func (k BucketConfig) rule() configRule { return configRules[k] }

// bucketConfigs holds the parsed configuration of a bucket. It is part of the cached state of the bucket, so requests
// do not have to read or parse documents.
type bucketConfigs struct {
	docs      map[BucketConfig][]byte
	policy    *policy.Document
	named     map[string]string // ids of the users and roles that the policy names
	denials   *policy.Document  // the Deny statements of policy, for requests that it cannot allow
	public    bool              // the policy grants something to everyone
	tags      bool              // the policy has conditions on tags of existing objects
	cors      []bucketconfig.CORSRule
	access    bucketconfig.PublicAccessBlock // combined with the account-level setting
	acl       grantList
	ownership Ownership

	lifecycle *bucketconfig.Lifecycle
	requester bool // requester pays: other accounts than the owner pay for their requests
	website   *bucketconfig.Website
	logging   *Logging
	notify    *bucketconfig.Notifications
	replicate *replication.StoredConfig
	abac      bool // policies see the bucket's tags
	link      *bucketLink

	hasMetrics bool // the bucket has a request metrics configuration
}

// parse parses a document and adds it.
func (st *bucketConfigs) parse(k BucketConfig, data []byte) error {
	var err error
	switch k {
	case ConfigPolicy:
		// Policies were checked when they were put, perhaps with another dialect. So accept what any dialect accepts.
		any := policy.Lenience{Tenants: true, NoResource: true, SameSids: true, Repeats: true}
		var named []byte
		// The policy text is followed by a NUL and the IDs of the principals that it names, as JSON.
		if data, named, _ = bytes.Cut(data, []byte{0}); len(named) > 0 {
			if st.named, err = parseJSON[map[string]string](named); err != nil {
				break
			}
		}
		if st.policy, err = policy.ParseLeniently(data, policy.Resource, any); err == nil {
			st.policy.AccountMeansUsers = named == nil // an earlier release stored the policy
			st.public, st.tags, st.denials = st.policy.Public(), st.policy.LooksAt(existingTag), st.policy.Denials()
		}
	case ConfigCORS:
		st.cors, err = bucketconfig.ParseCORS(data)
	case ConfigPublicAccess:
		st.access, err = parseJSON[bucketconfig.PublicAccessBlock](data)
	case ConfigACL:
		st.acl, err = decodeGrants(data)
	case ConfigOwnership:
		st.ownership, err = parseOwnership(data)
	case ConfigLifecycle:
		st.lifecycle, err = bucketconfig.ParseLifecycle(data)
	case ConfigPayment:
		st.requester = string(data) == "Requester"
	case ConfigABAC:
		st.abac = string(data) == "Enabled"
	case ConfigReplication:
		st.replicate, err = parseJSON[*replication.StoredConfig](data)
	case configLink:
		st.link, err = parseJSON[*bucketLink](data)
	case ConfigNotification:
		st.notify, err = bucketconfig.ParseNotifications(data)
	case ConfigLogging:
		st.logging, err = parseJSON[*Logging](data)
	case ConfigWebsite:
		st.website, err = parseJSON[*bucketconfig.Website](data)
	}
	if err != nil {
		return fmt.Errorf("%w: setting %d: %w", rows.ErrMalformed, k, err)
	}
	if st.docs == nil {
		st.docs = map[BucketConfig][]byte{}
	}
	st.docs[k] = data
	return nil
}

// encodeConfig returns the row of a setting: the schema byte, the ID of the bucket, and the document. With the ID, a
// bucket never uses a document that an earlier bucket of the same name left behind.
func encodeConfig(id rows.BucketID, data []byte) []byte {
	b := append(make([]byte, 0, 9+len(data)), rows.Schema)
	return append(binary.BigEndian.AppendUint64(b, uint64(id)), data...)
}

func decodeConfig(row []byte) (rows.BucketID, []byte, error) {
	body, err := rows.Open(row)
	if err != nil {
		return 0, nil, err
	}
	if len(body) < 8 {
		return 0, nil, fmt.Errorf("%w: short setting", rows.ErrMalformed)
	}
	return rows.BucketID(binary.BigEndian.Uint64(body)), body[8:], nil
}

// readConfigs reads all settings of a bucket. It returns an error if a setting cannot be decoded, because that setting
// might have denied the request.
func readConfigs(view kv.View, name string, id rows.BucketID) (*bucketConfigs, error) {
	prefix := rows.ConfigPrefix(name)
	it := view.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
	// st stays nil for a bucket without settings.
	var st *bucketConfigs
	var err error
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		rest := it.Key()[len(prefix):]
		if len(rest) != 1 {
			err = fmt.Errorf("%w: key of a setting", rows.ErrMalformed)
			break
		}
		var owner rows.BucketID
		var data []byte
		// Skip rows left by an earlier bucket of the same name.
		if owner, data, err = decodeConfig(it.Value()); err != nil || owner != id {
			continue
		}
		k := BucketConfig(rest[0])
		if !k.known() {
			err = fmt.Errorf("%w: setting %d was written by a newer version", rows.ErrSchema, k)
			break
		}
		if st == nil {
			st = &bucketConfigs{}
		}
		err = st.parse(k, append([]byte(nil), data...))
	}
	return st, errors.Join(err, it.Close())
}

// noSettings is shared by all buckets without settings.
var noSettings bucketConfigs

// BucketConfig returns a bucket's configuration document of kind k.
func (s *ConfigService) BucketConfig(
	ctx context.Context, who iam.Principal, bucket string, k BucketConfig,
) ([]byte, error) {
	b, err := s.access.authorizeBucketConfig(ctx, &who, k.rule().get, bucket)
	if err == nil {
		err = checkPolicyOwner(&who, b, k)
	}
	if err == nil && b.settings.docs[k] == nil {
		err = errs.New(errs.NotFound, k.rule().absent, "%s", k.rule().message).On(bucket)
	}
	if err != nil {
		return nil, failed("object.BucketConfig", bucket, err)
	}
	if k == ConfigPolicy {
		text, err := s.iam.WithCurrentNames(string(b.settings.docs[k]), b.settings.named)
		return []byte(text), err
	}
	return b.settings.docs[k], nil
}

// readConfig returns a bucket's configuration document of kind k, parsed. The caller may modify it.
func readConfig[T any](
	ctx context.Context, s *ConfigService, who iam.Principal, bucket string, k BucketConfig,
	parse func([]byte) (T, error),
) (c T, err error) {
	data, err := s.BucketConfig(ctx, who, bucket, k)
	if err == nil {
		c, err = parse(data)
	}
	return c, failed("object.BucketConfig", bucket, err)
}

func parseJSON[T any](data []byte) (c T, err error) {
	err = json.Unmarshal(data, &c)
	return c, err
}

// putJSON is PutBucketConfig for a document that is stored as JSON.
func (s *ConfigService) putJSON(ctx context.Context, who iam.Principal, bucket string, k BucketConfig, c any) error {
	data, err := json.Marshal(c)
	if err != nil {
		return failed("object.PutBucketConfig", bucket, err)
	}
	return s.PutBucketConfig(ctx, who, bucket, k, data)
}

// PutBucketConfig adds or replaces a bucket's configuration document of kind k.
func (s *ConfigService) PutBucketConfig(
	ctx context.Context, who iam.Principal, bucket string, k BucketConfig, data []byte,
) error {
	return failed("object.PutBucketConfig", bucket, s.putBucketConfig(ctx, &who, bucket, k, data))
}

func (s *ConfigService) putBucketConfig(
	ctx context.Context, who *iam.Principal, name string, k BucketConfig, data []byte,
) error {
	b, err := s.access.authorizeBucket(ctx, who, k.rule().put, name, "")
	if err == nil {
		err = checkPolicyOwner(who, b, k)
	}
	if err != nil {
		return err
	}
	if len(data) > k.rule().limit {
		return errs.New(errs.Invalid, InvalidArgument, "The configuration is larger than %d bytes", k.rule().limit)
	}
	if k == ConfigPolicy {
		return s.putPolicy(ctx, b, data, false)
	}
	if err := new(bucketConfigs).parse(k, data); err != nil {
		return errs.New(errs.Invalid, InvalidArgument, "The configuration is not valid")
	}
	return s.catalog.writeBucketConfig(ctx, b, k, data, nil)
}

// DeleteBucketConfig deletes a bucket's configuration document of kind k. It succeeds if there is none.
func (s *ConfigService) DeleteBucketConfig(
	ctx context.Context, who iam.Principal, bucket string, k BucketConfig,
) error {
	b, err := s.access.authorizeBucket(ctx, &who, k.rule().del, bucket, "")
	if err == nil {
		err = checkPolicyOwner(&who, b, k)
	}
	if err == nil {
		// A nil document deletes the row.
		err = s.catalog.writeBucketConfig(ctx, b, k, nil, nil)
	}
	return failed("object.DeleteBucketConfig", bucket, err)
}

// deleteConfigs adds the deletion of all settings of a deleted bucket to a batch.
func deleteConfigs(batch *kv.Batch, name string) {
	prefix := rows.ConfigPrefix(name)
	batch.DeleteRange(prefix, keys.PrefixEnd(prefix))
	batch.Delete(rows.LifecycleKey(name))
	named := keys.AppendString([]byte(rows.CtlConfigList), name)
	batch.DeleteRange(named, keys.PrefixEnd(named))
}

func configKey(name string, k BucketConfig) []byte { return append(rows.ConfigPrefix(name), byte(k)) }

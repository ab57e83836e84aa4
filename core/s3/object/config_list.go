package object

import (
	"bytes"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ConfigList is a kind of configuration of which a bucket may have many, each with an ID. Analytics and tiering
// configurations are only stored and returned.
type ConfigList uint8

// The kinds. Their numbers are stored.
const (
	NamedAnalytics ConfigList = 1
	NamedInventory ConfigList = 2
	NamedMetrics   ConfigList = 3
	NamedTiering   ConfigList = 4

	inventoryState ConfigList = 5 // report progress, not a configuration; see InventoryName.StatePrefix
)

// Limits of named configurations, from the Amazon S3 API reference.
const (
	MaxNamed     = 1000 // per kind and bucket
	MaxNamedID   = 64   // bytes of an ID
	MaxNamedPage = 100  // configurations on a page of a list
	maxNamed     = 64 << 10
)

// actions returns the actions for reading and for changing a kind.
func (k ConfigList) actions() (get, put string) {
	switch k {
	case NamedAnalytics:
		return "s3:GetAnalyticsConfiguration", "s3:PutAnalyticsConfiguration"
	case NamedInventory:
		return "s3:GetInventoryConfiguration", "s3:PutInventoryConfiguration"
	case NamedMetrics:
		return "s3:GetMetricsConfiguration", "s3:PutMetricsConfiguration"
	}
	return "s3:GetIntelligentTieringConfiguration", "s3:PutIntelligentTieringConfiguration"
}

func configListPrefix(name string, k ConfigList) []byte {
	return append(keys.AppendString([]byte(rows.CtlConfigList), name), byte(k))
}

func configEntryKey(name string, k ConfigList, id string) []byte {
	return append(configListPrefix(name, k), id...)
}

// splitConfigEntryKey is the reverse of configEntryKey. For any other row, the kind is 0.
func splitConfigEntryKey(row []byte) (name string, k ConfigList, id string) {
	rest, ok := bytes.CutPrefix(row, []byte(rows.CtlConfigList))
	if !ok {
		return "", 0, ""
	}
	d := keys.Decode(rest)
	return d.String(), ConfigList(d.Byte()), string(d.Rest())
}

func noSuchConfiguration() error {
	return errs.New(errs.NotFound, NoSuchConfiguration, "The specified configuration does not exist.")
}

// checkConfigID checks the ID of a configuration.
func checkConfigID(id string) error {
	ok := id != "" && len(id) <= MaxNamedID
	for i := range len(id) {
		c := id[i]
		ok = ok &&
			('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_' || c == '.')
	}
	if !ok {
		return bucketconfig.Argument("id", id,
			"The configuration id must be 1 to %d letters, digits, dots, hyphens or underscores", MaxNamedID)
	}
	return nil
}

// ConfigEntry returns a configuration.
func (s *ConfigService) ConfigEntry(
	ctx context.Context, who iam.Principal, bucket string, k ConfigList, id string,
) ([]byte, error) {
	get, _ := k.actions()
	b, err := s.access.authorizeBucket(ctx, &who, get, bucket, "")
	if err != nil {
		return nil, failed("object.ConfigEntry", bucket, err)
	}
	data, err := s.readConfigEntry(ctx, b, k, id)
	return data, failed("object.ConfigEntry", bucket, err)
}

func (s *ConfigService) readConfigEntry(ctx context.Context, b *bucket, k ConfigList, id string) ([]byte, error) {
	v, err := s.kv.Get(ctx, kv.Control, configEntryKey(b.Name, k, id))
	if errors.Is(err, kv.ErrNotFound) {
		if err := s.catalog.checkBucketExists(ctx, b); err != nil {
			return nil, err
		}
		return nil, noSuchConfiguration()
	} else if err != nil {
		return nil, err
	}
	owner, data, err := decodeConfig(v.Data)
	// The row was left by an earlier bucket of the same name.
	if err == nil && owner != b.ID {
		err = noSuchConfiguration()
	}
	return data, err
}

// PutConfigEntry adds a configuration to a bucket, or replaces the one with the same ID.
func (s *ConfigService) PutConfigEntry(
	ctx context.Context, who iam.Principal, bucket string, k ConfigList, id string, data []byte,
) error {
	_, put := k.actions()
	q := accessRequest{action: put}
	if k == NamedInventory { // a document that cannot be parsed gets no reports
		if c, err := bucketconfig.ParseInventory(data); err == nil && len(c.Fields) > 0 {
			q.context = map[string][]string{"s3:inventoryaccessibleoptionalfields": c.Fields}
		}
	}
	b, err := s.access.authorizeBucketFor(ctx, &who, bucket, q)
	if err == nil {
		err = checkConfigID(id)
	}
	if err == nil && len(data) > maxNamed {
		err = invalidArgument("The configuration is larger than %d bytes", maxNamed)
	}
	if err == nil {
		err = s.writeConfigEntry(ctx, b, k, id, encodeConfig(b.ID, data))
	}
	return failed("object.PutConfigEntry", bucket, err)
}

// DeleteConfigEntry deletes a configuration. It returns an error if there is none.
func (s *ConfigService) DeleteConfigEntry(
	ctx context.Context, who iam.Principal, bucket string, k ConfigList, id string,
) error {
	_, put := k.actions()
	b, err := s.access.authorizeBucket(ctx, &who, put, bucket, "")
	if err == nil {
		_, err = s.readConfigEntry(ctx, b, k, id)
	}
	if err == nil {
		err = s.writeConfigEntry(ctx, b, k, id, nil)
	}
	return failed("object.DeleteConfigEntry", bucket, err)
}

// writeConfigEntry writes a configuration, or deletes it if row is nil. It returns an error if the bucket no longer
// exists.
func (s *ConfigService) writeConfigEntry(ctx context.Context, b *bucket, k ConfigList, id string, row []byte) error {
	// Invalidate this node's caches without waiting for the watch.
	defer s.catalog.rowChanged(configEntryKey(b.Name, k, id))
	return s.catalog.update(ctx, b, func(batch *kv.Batch) error {
		_, rev, err := s.catalog.reread(ctx, b)
		if err != nil {
			return err
		}
		batch.IfRevision(rows.NameKey(b.Name), rev.name)
		// Changing an inventory configuration discards its report progress.
		if k == NamedInventory {
			state := InventoryName{b.Name, id}.StatePrefix()
			batch.DeleteRange(state, keys.PrefixEnd(state))
		}
		if row == nil {
			batch.Delete(configEntryKey(b.Name, k, id))
		} else {
			if err := s.checkConfigListLimit(ctx, b, k, id); err != nil {
				return err
			}
			batch.Put(configEntryKey(b.Name, k, id), row)
		}
		return nil
	})
}

// checkConfigListLimit returns an error if the bucket already has the maximum number of configurations and this one
// would be new.
func (s *ConfigService) checkConfigListLimit(ctx context.Context, b *bucket, k ConfigList, id string) error {
	page, err := s.scanConfigEntries(ctx, b, k, "", MaxNamed)
	if err != nil || len(page.IDs) < MaxNamed {
		return err
	}
	for _, have := range page.IDs {
		if have == id {
			return nil
		}
	}
	return errs.New(errs.Limit, TooManyConfigurations,
		"You are attempting to create a new configuration but have already reached the %d-configuration limit.",
		MaxNamed)
}

// ConfigPage is a page of the configurations of a kind, sorted by ID.
type ConfigPage struct {
	IDs  []string
	Docs [][]byte
	Next string // the next page has the configurations after this ID; "" on the last page
}

// ListConfigEntries returns a page of the configurations of a kind with IDs greater than after.
func (s *ConfigService) ListConfigEntries(
	ctx context.Context, who iam.Principal, bucket string, k ConfigList, after string,
) (*ConfigPage, error) {
	get, _ := k.actions()
	b, err := s.access.authorizeBucket(ctx, &who, get, bucket, "")
	if err != nil {
		return nil, failed("object.ListNamed", bucket, err)
	}
	page, err := s.scanConfigEntries(ctx, b, k, after, MaxNamedPage)
	if err == nil && len(page.IDs) == 0 {
		err = s.catalog.checkBucketExists(ctx, b)
	}
	if err != nil {
		return nil, failed("object.ListNamed", bucket, err)
	}
	return page, nil
}

func (s *ConfigService) scanConfigEntries(
	ctx context.Context, b *bucket, k ConfigList, after string, max int,
) (*ConfigPage, error) {
	view, err := s.kv.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	prefix := configListPrefix(b.Name, k)
	lower := prefix
	if after != "" {
		lower = keys.Next(configEntryKey(b.Name, k, after))
	}
	page := &ConfigPage{}
	it := view.Scan(kv.ScanOptions{Lower: lower, Upper: keys.PrefixEnd(prefix)})
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var owner rows.BucketID
		var data []byte
		if owner, data, err = decodeConfig(it.Value()); err != nil || owner != b.ID {
			continue
		}
		if len(page.IDs) == max {
			page.Next = page.IDs[max-1]
			break
		}
		page.IDs = append(page.IDs, string(it.Key()[len(prefix):]))
		page.Docs = append(page.Docs, bytes.Clone(data))
	}
	return page, errors.Join(err, it.Close())
}

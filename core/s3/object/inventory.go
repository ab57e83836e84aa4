package object

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// InventoryName identifies an S3 Inventory configuration.
type InventoryName struct{ Bucket, ID string }

// InventoryOfRow returns the configuration that a control shard row holds, if it holds one.
func InventoryOfRow(row []byte) (_ InventoryName, ok bool) {
	bucket, k, id := splitConfigEntryKey(row)
	return InventoryName{bucket, id}, k == NamedInventory
}

// Row returns the key of the configuration in the control shard.
func (n InventoryName) Row() []byte { return configEntryKey(n.Bucket, NamedInventory, n.ID) }

// StatePrefix returns the key prefix of the rows that package inventory keeps about the configuration. They are deleted
// when the configuration is replaced or deleted.
func (n InventoryName) StatePrefix() []byte {
	// The NUL keeps one ID's prefix from matching a longer ID.
	return configEntryKey(n.Bucket, inventoryState, n.ID+"\x00")
}

// Inventory is a stored S3 Inventory configuration.
type Inventory struct {
	*bucketconfig.Inventory
	Source   Bucket
	Revision kv.Index // revision of its row
}

// Inventory returns a configuration. It does not authorize.
func (s *Service) Inventory(ctx context.Context, n InventoryName) (_ *Inventory, err error) {
	defer func() { err = failed("object.Inventory", n.Bucket, err) }()
	v, err := s.kv.Get(ctx, kv.Control, n.Row())
	if errors.Is(err, kv.ErrNotFound) {
		return nil, noSuchConfiguration()
	} else if err != nil {
		return nil, err
	}
	id, data, err := decodeConfig(v.Data)
	if err != nil {
		return nil, err
	}
	b, err := s.catalog.sameBucket(ctx, n.Bucket, id)
	if err != nil {
		return nil, err
	}
	c, err := bucketconfig.ParseInventory(data)
	return &Inventory{c, b.Bucket, v.Revision}, err
}

// InventoryEntry is a version or a delete marker in an inventory.
type InventoryEntry struct {
	Info
	Grants []Grant // without display names
}

// InventoryPosition is the last version that ScanInventory has read. The zero value is the beginning.
type InventoryPosition struct {
	Key     string
	Version rows.VersionID // the internal ID, which keeps its place in the order when the version is deleted
}

// ScanInventory returns the next entries of an inventory, which may be none, and advances the position. It does not
// authorize.
func (s *Service) ScanInventory(
	ctx context.Context, c *Inventory, at *InventoryPosition,
) (entries []InventoryEntry, more bool, err error) {
	defer func() { err = failed("object.ScanInventory", c.Source.Name, err) }()
	b, err := s.catalog.sameBucket(ctx, c.Source.Name, c.Source.ID)
	if err != nil {
		return nil, false, err
	}
	// Starting with done set makes the lister skip noncurrent versions.
	l := versionLister{
		in: &ListVersionsInput{Prefix: c.Prefix, KeyMarker: at.Key}, b: b, max: MaxListKeys, page: &ListVersionsPage{},
		owners: owners{access: s.access, ctx: ctx, b: b}, done: c.Versions != "All",
	}
	if c.Versions == "All" && at.Key != "" {
		l.marker, l.in.VersionIDMarker = at.Version, at.Version.String()
	}
	var malformed error
	l.visit = func(key string, r *record, latest bool) {
		*at = InventoryPosition{key, r.ID}
		if r.Is(rows.FlagMarker) && c.Versions != "All" {
			return
		}
		e := InventoryEntry{Info: s.reader.info(ctx, b, key, found{record: r, latest: latest})}
		e.Lock = lockOf(&r.Detail)
		if latest {
			e.Expires = b.settings.lifecycle.Expiry(r.toVersion(key))
		}
		if b.settings.ownership.aclsEnabled() && malformed == nil {
			e.Grants, malformed = decodeGrants(r.Detail.ACL)
		}
		// Expand the default ACL, stored as nil, to the owner's full-control grant.
		e.Grants = grantList(e.Grants).explicit(e.Owner)
		entries = append(entries, e)
	}
	err = s.catalog.read(ctx, b, func(view kv.View) error { return l.fill(ctx, view) })
	return entries, l.page.Truncated, errors.Join(err, malformed)
}

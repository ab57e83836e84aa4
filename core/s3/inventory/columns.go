package inventory

import (
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

type entry = object.InventoryEntry

// column is a field of a report. Its values are all of one of the types string, bool, int64 and time.Time. An empty
// string and the zero time mean that there is no value.
type column struct {
	field, parquet string // its names in the configuration and in Parquet
	value          func(*entry) any
}

// Every report has the first keyColumns columns. Reports that list all object versions have the first versionColumns.
const keyColumns, versionColumns = 2, 5

// allColumns returns the columns in Amazon's order.
func allColumns() []column {
	when := func(ok bool, text string) string {
		if ok {
			return text
		}
		return ""
	}
	return []column{
		{"Bucket", "bucket", func(e *entry) any { return e.Bucket }},
		{"Key", "key", func(e *entry) any { return e.Key }},
		{"VersionId", "version_id", func(e *entry) any { return when(e.VersionID != rows.NullVersion, e.VersionID) }},
		{"IsLatest", "is_latest", func(e *entry) any { return e.IsLatest }},
		{"IsDeleteMarker", "is_delete_marker", func(e *entry) any { return e.DeleteMarker }},
		{"Size", "size", func(e *entry) any { return e.Size }},
		{"LastModifiedDate", "last_modified_date", func(e *entry) any { return e.LastModified }},
		{"ETag", "e_tag", func(e *entry) any { return e.ETag }},
		{"StorageClass", "storage_class", func(e *entry) any { return e.StorageClass }},
		{"IsMultipartUploaded", "is_multipart_uploaded", func(e *entry) any { return e.Multipart }},
		{"ReplicationStatus", "replication_status", func(e *entry) any { return e.Replication.String() }},
		{"EncryptionStatus", "encryption_status", func(e *entry) any {
			return [...]string{"NOT-SSE", "SSE-S3", "SSE-KMS", "DSSE-KMS", "SSE-C"}[e.Encryption.Method]
		}},
		{"ObjectLockRetainUntilDate", "object_lock_retain_until_date", func(e *entry) any {
			return e.Lock.Retention.Until
		}},
		{"ObjectLockMode", "object_lock_mode", func(e *entry) any {
			return [...]string{"", "GOVERNANCE", "COMPLIANCE"}[e.Lock.Retention.Mode]
		}},
		{"ObjectLockLegalHoldStatus", "object_lock_legal_hold_status", func(e *entry) any {
			return [...]string{"", "ON", "OFF"}[e.Lock.Hold]
		}},
		{"IntelligentTieringAccessTier", "intelligent_tiering_access_tier", func(e *entry) any {
			return when(e.StorageClass == "INTELLIGENT_TIERING", "FREQUENT") // no object leaves that tier
		}},
		{"BucketKeyStatus", "bucket_key_status", func(e *entry) any {
			if e.Encryption.BucketKey {
				return "ENABLED"
			}
			return "DISABLED"
		}},
		{"ChecksumAlgorithm", "checksum_algorithm", func(e *entry) any {
			if len(e.Checksums) == 0 {
				return ""
			}
			return e.Checksums[0].Algorithm.String()
		}},
		{"ObjectAccessControlList", "object_access_control_list", encodeACL},
		{"ObjectOwner", "object_owner", func(e *entry) any { return e.Owner.CanonicalID }},
		{"LifecycleExpirationDate", "lifecycle_expiration_date", func(e *entry) any {
			if e.Expires == nil {
				return time.Time{}
			}
			return e.Expires.Date
		}},
	}
}

func encodeACL(e *entry) any {
	type grant struct {
		CanonicalID string `json:"canonicalId,omitempty"`
		URI         string `json:"uri,omitempty"`
		Type        string `json:"type"`
		Permission  string `json:"permission"`
	}
	grants := make([]grant, len(e.Grants))
	for i, g := range e.Grants {
		grants[i] = grant{g.CanonicalID, g.Group.URI(), "CanonicalUser", g.Permission.String()}
		if g.Group != object.NoGroup {
			grants[i].Type = "Group"
		}
	}
	list, _ := json.Marshal(grants) // encoding strings cannot fail
	text := `{"version":"2022-11-10","status":"AVAILABLE","grants":` + string(list) + "}"
	return base64.StdEncoding.EncodeToString([]byte(text))
}

func columnsOf(c *bucketconfig.Inventory) (chosen []column) {
	for i, col := range allColumns() {
		if i < keyColumns || i < versionColumns && c.Versions == "All" || slices.Contains(c.Fields, col.field) {
			chosen = append(chosen, col)
		}
	}
	return chosen
}

// fillRow stores an entry's column values in values, with nil for missing ones. It returns their approximate size in
// bytes.
func fillRow(values []any, columns []column, e *entry) (size int) {
	for i, c := range columns {
		v := c.value(e)
		// Most columns are empty for delete markers, which appear only in reports that list all versions.
		applies := !e.DeleteMarker || i < versionColumns ||
			c.field == "LastModifiedDate" || c.field == "ReplicationStatus" || c.field == "ObjectOwner"
		if t, isTime := v.(time.Time); !applies || v == "" || isTime && t.IsZero() {
			v = nil
		}
		text, _ := v.(string)
		values[i], size = v, size+max(len(text), 8)
	}
	return size
}

// maxDestinationPrefix limits the destination prefix, to leave room for the rest of a report's object key.
const maxDestinationPrefix = 800

// Check returns an error for a configuration that fits S3's schema, but whose reports cannot be written.
func Check(c *bucketconfig.Inventory) error {
	switch to := &c.Destination; {
	case to.Format != "CSV" && to.Format != "Parquet":
		return errs.New(errs.NotImplemented, "", "The format %s is not supported. Use CSV or Parquet.", to.Format)
	case to.SSES3 != nil && to.KMSKey != "":
		return bucketconfig.Malformed()
	case len(to.Prefix) > maxDestinationPrefix:
		return bucketconfig.Argument("Prefix", errs.Clip(to.Prefix),
			"The prefix of the destination is longer than %d bytes", maxDestinationPrefix)
	case strings.ContainsFunc(to.Prefix+to.Account, unicode.IsControl): // symlink.txt has one name on each line
		return bucketconfig.Argument("Prefix", errs.Clip(to.Prefix), "The destination has a control character")
	case len(c.Prefix) > object.MaxKeyLen:
		return bucketconfig.Argument("Prefix", errs.Clip(c.Prefix), "The prefix of the filter is longer than a key")
	}
	known := allColumns()
	for _, field := range c.Fields {
		if !slices.ContainsFunc(known, func(c column) bool { return c.field == field }) {
			return errs.New(errs.NotImplemented, "", "The optional field %s is not supported.", field)
		}
	}
	return nil
}

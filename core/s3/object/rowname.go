package object

import (
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RowNames describes what metadata rows belong to. The metadata repair tool shows this to operators.
type RowNames struct {
	buckets map[rows.BucketID]string
}

// Learn remembers the name of a bucket if the row has one. It is called for all readable rows.
func (n *RowNames) Learn(s kv.Shard, row, value []byte) {
	name, ok := strings.CutPrefix(string(row), rows.CtlName)
	if s != kv.Control || !ok {
		return
	}
	var r rows.Bucket
	if rows.Decode(value, &r) != nil {
		return
	}
	if n.buckets == nil {
		n.buckets = make(map[rows.BucketID]string)
	}
	n.buckets[rows.BucketID(r.ID)] = name
}

// Name returns a description of a row.
func (n *RowNames) Name(s kv.Shard, row []byte) string {
	if s == kv.Control {
		if name, ok := strings.CutPrefix(string(row), rows.CtlName); ok {
			return "the bucket " + name
		}
		return fmt.Sprintf("the setting %q", row)
	}
	// An index row's key is a family byte, an 8-byte bucket ID, and then the object key.
	if len(row) < 9 {
		return fmt.Sprintf("the row %q of shard %d", row, s)
	}
	what := map[byte]string{
		rows.FamObject: "the object", rows.FamVersion: "an older version of", rows.FamBody: "the body of",
		rows.FamPart: "a part of the upload of", rows.FamUpload: "the upload of",
		rows.FamAnnotation: "an annotation of", rows.FamMarker: "the delete marker of",
	}[row[0]]
	d := keys.Decode(row[1:])
	bucket := rows.BucketID(d.Uint64())
	name, ok := n.buckets[bucket]
	if !ok {
		name = fmt.Sprintf("bucket number %d", bucket)
	}
	switch {
	case what == "":
		return fmt.Sprintf("the row %q of shard %d", row, s)
	case row[0] == rows.FamObject, row[0] == rows.FamMarker:
		return fmt.Sprintf("%s %s/%s", what, name, row[9:])
	default:
		return fmt.Sprintf("%s %s/%s", what, name, d.String())
	}
}

package replication

import (
	"encoding/base64"
	"encoding/json"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Step is the operation that the destination performs for an Offer. Each step can be repeated.
type Step string

// The steps.
const (
	StepCheck    Step = "check"    // only check that the bucket can hold replicas
	StepCompare  Step = "compare"  // change nothing
	StepUpdate   Step = "update"   // merge the tags, the ACL and the lock into the replica, if it exists
	StepPrepare  Step = "prepare"  // update, or fail as StepPut would before it reads the body
	StepPut      Step = "put"      // update, or create the replica from the body
	StepAnnotate Step = "annotate" // add the body to the replica as an annotation

	StepRemoveMarker Step = "remove-marker" // remove the delete marker, if it exists

	// The following steps are about a bucket of the paired region, not about a version.

	StepBatch  Step = "batch"  // apply Offer.Batch in order
	StepReport Step = "report" // store Offer.Report
	StepList   Step = "list"   // list the current objects from Offer.Key on
)

// Offer is a replication request for one object version. The source sends it to a destination bucket in this region or
// the paired region.
type Offer struct {
	Step   Step
	Source string // name of the source's bucket
	Role   string
	Bucket string
	Key    string
	Record Record
	Parts  []Part `json:",omitempty"`
	KMSKey string `json:",omitempty"` // KMS key for the replica of an SSE-KMS version

	Automatic bool   `json:",omitempty"` // by the implicit rule of a linked bucket
	Settings  string `json:",omitempty"` // see Bucket.Settings

	FromReplica bool `json:",omitempty"` // the source's version is a replica itself
	WithTags    bool `json:",omitempty"`
	WithACL     bool `json:",omitempty"`
	NeedsLock   bool `json:",omitempty"` // with StepCheck: the source has Object Lock

	Annotation Annotation `json:",omitzero"`

	Batch    []json.RawMessage `json:",omitempty"` // offers, whose data is concatenated in the body
	Report   *Report           `json:",omitempty"`
	Compared History           `json:",omitzero"` // of the destination, when the source last compared the buckets
}

// Part is a part of a version that was uploaded in parts.
type Part struct {
	Number int
	Size   int64
	MD5    []byte // as in its ETag
	Sums   []checksum.Value
}

// Annotation describes the payload of an annotation.
type Annotation struct {
	Name string
	Size int64
	Sums []checksum.Value
}

// State is the state of a version at a destination.
type State string

// The states.
const (
	Equal     State = "equal"     // the source has nothing to add
	Missing   State = "missing"   // the destination lacks the version
	Different State = "different" // the destination lacks a change of the tags, the ACL or the lock, or annotations
	Refused   State = "refused"   // the destination rejects this kind of replica, or the role lacks a permission
	Excluded  State = "excluded"  // a rule selects the version, but not its method of encryption
	Unknown   State = "unknown"   // the ID that the version has at a target was not recorded
	Conflict  State = "conflict"  // the object is current on one side, and behind a delete marker on the other
	Extra     State = "extra"     // only the destination has this current object
)

// Receipt is the response to an Offer.
type Receipt struct {
	State       State // after the step: Equal, Missing or Different
	Annotations int   // number of annotations of the replica
	// Conflict indicates that the offered delete marker would hide an object, or that a marker hides the offered
	// object.
	Conflict bool `json:",omitempty"`

	Applied int      `json:",omitempty"` // with StepBatch: how many offers have succeeded
	History History  `json:",omitzero"`  // with StepReport
	Report  Report   `json:",omitzero"`  // with StepReport: the stored report
	Listed  []Listed `json:",omitempty"` // with StepList
	NextKey string   `json:",omitempty"` // with StepList: "" on the last page
}

// Record is the metadata that a replica shares with its original. It is sent in the stored form, because headers need
// not be UTF-8.
type Record struct{ rows.Version }

// RecordOf returns the replicated part of v. It omits everything that is valid only in v's own region: where the object
// data is, its data key and its owner.
func RecordOf(v *rows.Version) Record {
	d := &v.Detail
	r := Record{rows.Version{
		Flags: v.Flags & (rows.FlagMarker | rows.FlagNull | rows.FlagMultipart),
		ID:    v.ID, Size: v.Size, Modified: v.Modified, Class: v.Class, MD5: v.MD5, Parts: v.Parts, Sums: v.Sums,
		Detail: rows.Detail{
			Headers: d.Headers, Meta: d.Meta, Tags: d.Tags, ACL: d.ACL, Enc: d.Enc, EncContext: d.EncContext,
			LockMode: d.LockMode, LockUntil: d.LockUntil, Hold: d.Hold,
			TagsChanged: d.TagsChanged, ACLChanged: d.ACLChanged, HoldChanged: d.HoldChanged,
		},
	}}
	if v.Import != nil {
		r.Import = &rows.Import{ID: v.Import.ID, ETag: v.Import.ETag}
	}
	return r
}

// MarshalText implements encoding.TextMarshaler.
func (r Record) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, r.Encode()), nil
}

// UnmarshalText implements encoding.TextUnmarshaler. It drops what RecordOf omits.
func (r *Record) UnmarshalText(text []byte) error {
	data, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return err
	}
	var v rows.Version
	if err := v.Decode(data); err != nil {
		return err
	}
	*r = RecordOf(&v)
	return nil
}

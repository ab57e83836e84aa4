package object

import (
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// maxOfferedRecord limits the headers, the metadata, the tags and the ACL of an offer together.
const maxOfferedRecord = 128 << 10

// checkOffer validates a replication request (an offer) from the paired region. It accepts only versions that a client
// or a migration could have written.
func checkOffer(o *replication.Offer) error {
	r := record{Version: o.Record.Version}
	d, now := &r.Detail, time.Now()
	// Reuse the validation of imports. Stamp, Order and Modified are placeholders that pass it.
	in := ImportInput{
		VersionName: VersionName{o.Key, r.PublicID()}, Stamp: rows.Stamp{Source: 1}, Action: ImportPut,
		Order: 1, Modified: now, Marker: r.Is(rows.FlagMarker), Size: r.Size, ETag: r.ETag(),
		Encryption: EncryptionMethod(d.Enc), Headers: d.Headers, UserMetadata: metadataOf(d),
		Tags: tagging.FromPairs(d.Tags), Lock: lockOf(d),
	}
	valid := validSums(r.Sums) && validSums(o.Annotation.Sums) && d.Msgsize() <= maxOfferedRecord
	for _, p := range o.Parts {
		in.Parts, valid = append(in.Parts, ImportPart{p.Number, p.Size}), valid && validSums(p.Sums)
	}
	if err := in.Validate(); err != nil {
		return err
	}
	// An unknown storage class does not survive this round trip.
	class, _ := storageclass.Parse(storageclass.Name(r.Class))
	_, badACL := decodeGrants(d.ACL)
	created := r.ID.Time().UnixNano()
	switch latest := now.Add(maxClockSkew); {
	case !valid, badACL != nil, class != r.Class, created <= 0, d.LockUntil < 0, in.ID == rows.NullVersion,
		r.Is(rows.FlagNull) && in.ID != r.ID.String(), r.Is(rows.FlagMultipart) && (in.Marker || r.Parts == 0):
		return invalidArgument("The description of the version is not valid.")
	case max(created, d.TagsChanged, d.ACLChanged, d.HoldChanged) > latest.UnixNano():
		// Later writes would be ordered after that time. The source retries.
		return errs.New(errs.Conflict, "", "The version is from the future: the clocks of the regions differ.")
	}
	if r.Modified > now.Add(maxClockSkew).UnixMilli() { // the source's clock was wrong; see rows.OrderTime
		o.Record.Modified = now.UnixMilli()
	}
	switch o.Step {
	case replication.StepCompare, replication.StepUpdate, replication.StepPrepare:
		return nil
	case replication.StepPut:
		if len(o.Parts) == r.Parts {
			return nil
		}
	case replication.StepRemoveMarker:
		if in.Marker { // ensures that the role was authorized for s3:ReplicateDelete
			return nil
		}
	case replication.StepAnnotate:
		if !in.Marker && o.Annotation.Size > 0 && o.Annotation.Size <= MaxAnnotationSize {
			return checkAnnotationName(o.Annotation.Name)
		}
	}
	return invalidArgument("The step is not known, or does not fit the version.")
}

func validSums(sums []checksum.Value) bool {
	for i, s := range sums {
		if !s.Algorithm.Valid() || len(s.Sum) != s.Algorithm.Size() ||
			slices.Contains(algorithmsOf(sums[:i]), s.Algorithm) {
			return false
		}
	}
	return true
}

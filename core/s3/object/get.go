package object

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
)

// errMoved means that a row or blob of a version is missing because the version was replaced between two reads.
var errMoved = errors.New("object: the version changed while it was read")

// maxMoves is how many times a read is retried after the object was replaced while it was read.
const maxMoves = 100

// Get opens an object. The caller must always close the Body of the result. The data is kept until then, even if the
// object is deleted.
func (s *Service) Get(ctx context.Context, who iam.Principal, in *GetInput) (*GetResult, error) {
	res, err := s.get(ctx, &who, in, true)
	if err != nil {
		return nil, failed("object.Get", in.Key, err)
	}
	return res, nil
}

// Head describes an object, or the part or range of it that the request names.
func (s *Service) Head(ctx context.Context, who iam.Principal, in *GetInput) (*GetResult, error) {
	res, err := s.get(ctx, &who, in, false)
	if err != nil {
		return nil, failed("object.Head", in.Key, err)
	}
	return res, nil
}

func (s *Service) get(ctx context.Context, who *iam.Principal, in *GetInput, withBody bool) (*GetResult, error) {
	action := actGetObject
	if in.VersionID != "" {
		action = actGetObjectVersion
	}
	for moves := 0; ; moves++ {
		b, f, err := s.access.authorizeObject(ctx, who, in.Bucket,
			accessRequest{action: action, key: in.Key, version: in.VersionID}, nil)
		if err != nil {
			return nil, err
		}
		if err := s.keyring.admitReader(&f.Detail, in.Customer); err != nil {
			return nil, s.reader.absentPart(ctx, b, in, f, err)
		}
		if err := in.Conditions.check(f.record, time.Now()); err != nil {
			return nil, err
		}
		res := &GetResult{Info: s.reader.info(ctx, b, in.Key, f), Length: f.Size}
		if f.Detail.LockMode != 0 || f.Detail.Hold != 0 {
			res.Lock = s.visibleLock(ctx, who, b, in.Key, f.record)
		}
		// Without permission to read the tags, the request succeeds but omits them.
		if len(res.Tags) > 0 && s.access.allowVersion(ctx, who,
			byVersion(in.VersionID, actGetObjectTagging, actGetVersionTagging), b, in.Key, in.VersionID) != nil {
			res.Tags = nil
		}
		if in.VersionID == "" {
			res.Expires = b.settings.lifecycle.Expiry(f.toVersion(in.Key))
		}
		if storageclass.Archived(f.Class) {
			res.Restore = restoreOf(&f.Detail, time.Now())
			if withBody && !res.Restore.readable() {
				return nil, archivedState(f.Class, "The operation is not valid for the object's storage class")
			}
		}
		if in.Customer != nil {
			res.Encryption = encryptionOf(&f.Detail, in.Customer)
		}
		err = s.reader.open(ctx, who, b, in, f, res, withBody)
		switch {
		case err == nil:
			if !f.Is(rows.FlagEncrypted) { // encrypted object data still uses the record
				s.index.release(f)
			}
			return res, nil
		case !isMoved(err):
			return nil, err
		}
		// Missing data is corruption, unless the version was concurrently replaced or moved.
		if moves == maxMoves || !s.index.moved(ctx, b, in.Key, f) {
			return nil, &errs.E{Kind: errs.Corrupt, Msg: "A part of the object is missing.", Err: err}
		}
	}
}

// slice sets the offset and length in res for the range or part number of the request.
func (r *record) slice(d *compat.Dialect, in *GetInput, m *rows.Manifest, res *GetResult) error {
	switch {
	case in.PartNumber != 0 && in.Range.Kind != RangeNone:
		return invalidRequest("Cannot specify both Range header and partNumber query parameter")
	case in.PartNumber < 0 || in.PartNumber > MaxParts:
		return invalidArgument("Part number must be an integer between 1 and %d, inclusive", MaxParts)
	case in.PartNumber != 0:
		return r.slicePart(d, in.PartNumber, m, res)
	case in.Range.Kind == RangeSuffix && in.Range.Last > 0 && r.Size == 0:
		// A suffix range of an empty object is the whole object: Amazon responds with status 200, and readers of file
		// formats rely on that (apache/arrow-rs-object-store#846).
	case in.Range.Kind != RangeNone:
		off, n, ok := in.Range.resolve(r.Size)
		if !ok {
			e := errs.New(errs.RangeUnsatisfied, InvalidRange, "The requested range is not satisfiable")
			e.Detail = map[string]string{"ActualObjectSize": itoa(r.Size)}
			return e
		}
		res.Offset, res.Length, res.Partial = off, n, true
		if n != r.Size {
			return r.setRangeChecksums(m, res)
		}
	}
	return nil
}

// setRangeChecksums sets a part's checksums on a range that covers exactly that part. Other ranges get none. Transfer
// managers download large objects in such ranges, and have no other way to verify them.
func (r *record) setRangeChecksums(m *rows.Manifest, res *GetResult) error {
	res.Checksums = nil
	if m == nil || !r.Is(rows.FlagMultipart) || len(r.Sums) == 0 {
		return nil
	}
	p, err := m.PartAt(res.Offset)
	if p != nil && p.Size == res.Length {
		res.Checksums = r.partChecksums(p)
	}
	return err
}

// partChecksums returns the checksums of a part, with the checksum type of the object.
func (r *record) partChecksums(p *rows.Part) []Checksum {
	sums := toChecksums(p.Sums, 0)
	for i := range sums {
		sums[i].Type = r.Sums[0].Type
	}
	return sums
}

func (r *record) absentPart(d *compat.Dialect, number int) error {
	if d.AbsentPartInvalid {
		return errs.New(errs.Invalid, InvalidPart, "One or more of the specified parts could not be found.")
	}
	e := errs.New(errs.RangeUnsatisfied, InvalidPartNumber, "The requested partnumber is not satisfiable")
	e.Detail = map[string]string{"PartNumberRequested": itoa(number), "ActualPartCount": itoa(max(r.Parts, 1))}
	return e
}

func (r *record) slicePart(d *compat.Dialect, number int, m *rows.Manifest, res *GetResult) error {
	// An object that was not uploaded in parts counts as a single part.
	if !r.Is(rows.FlagMultipart) || m == nil {
		if number != 1 {
			return r.absentPart(d, number)
		}
		res.Partial = r.Size > 0
		return nil
	}
	p, off, ok, err := m.Find(number)
	if err != nil {
		return err
	}
	if !ok {
		return r.absentPart(d, number)
	}
	res.Offset, res.Length, res.Partial = off, p.Size, r.Size > 0
	switch {
	case len(r.Sums) > 0 && r.Sums[0].Type != checksum.Composite && !d.PartsKeepChecksums:
		if p.Size != r.Size { // otherwise the object has only this part, and its checksum is the same
			res.Checksums = nil
		}
	case len(r.Sums) > 0:
		res.Checksums = r.partChecksums(p)
	}
	return nil
}

// resolve returns the offset and length of the range in an object of size bytes. ok is false if the range is outside of
// the object.
func (r Range) resolve(size int64) (off, n int64, ok bool) {
	switch r.Kind {
	case RangeFrom:
		return r.First, size - r.First, r.First >= 0 && r.First < size
	case RangeFromTo:
		last := min(r.Last, size-1)
		return r.First, last - r.First + 1, r.First >= 0 && r.First < size && r.Last >= r.First
	case RangeSuffix:
		n = min(r.Last, size)
		return size - n, n, n > 0
	}
	return 0, size, true
}

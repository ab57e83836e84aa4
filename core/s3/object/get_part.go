package object

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// GetPartInput is the input of GetPart.
type GetPartInput struct {
	Bucket, Key, UploadID string
	PartNumber            int
	Range                 Range // range within the part
}

// GetPartResult describes a part and has its body.
type GetPartResult struct {
	Part
	Completed      bool   // the upload is completed, and the part belongs to the version VersionID
	VersionID      string // "" if the upload is not completed, or the bucket was never versioned
	StorageClass   string
	Encryption     EncryptionInfo
	Offset, Length int64 // range of the part that Body returns
	Partial        bool
	Body           Body // the caller must close it
}

// uploadedPart is a part, with all that is needed to open its data.
type uploadedPart struct {
	rows.Part
	record  record // describes the part as if it were an object; its detail has the data key
	class   uint8
	version string
	done    bool
}

// GetPart opens a part of an upload, whether the upload is completed or not.
func (s *UploadService) GetPart(ctx context.Context, who iam.Principal, in *GetPartInput) (*GetPartResult, error) {
	res, err := s.getPart(ctx, &who, in)
	if err != nil {
		return nil, failed("object.GetPart", in.Key, err)
	}
	return res, nil
}

func (s *UploadService) getPart(ctx context.Context, who *iam.Principal, in *GetPartInput) (*GetPartResult, error) {
	action := actGetObject
	if b, err := s.catalog.bucket(ctx, in.Bucket); err == nil && b.Versioning != VersioningOff {
		action = actGetObjectVersion
	} else if err != nil && errs.KindOf(err) != errs.NotFound {
		return nil, err
	}
	b, err := s.access.authorizeBucket(ctx, who, action, in.Bucket, in.Key)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(checkKey(in.Key), checkPartNumber(in.PartNumber)); err != nil {
		return nil, err
	}
	// Retry if the part is replaced or deleted while it is being opened.
	for moves := 0; ; moves++ {
		res, err := s.readPart(ctx, who, b, in)
		if err == nil || !isMoved(err) {
			return res, err
		}
		if moves == maxMoves {
			return nil, &errs.E{Kind: errs.Corrupt, Msg: "A piece of the part is missing.", Err: err}
		}
	}
}

func (s *UploadService) readPart(
	ctx context.Context, who *iam.Principal, b *bucket, in *GetPartInput,
) (*GetPartResult, error) {
	u, err := s.index.findUpload(ctx, b, in.Key, in.UploadID)
	var p *uploadedPart
	switch {
	case err == nil:
		if err := s.access.allow(ctx, who, actGetIncompleteUpload, b, in.Key); err != nil {
			return nil, err
		}
		p, err = s.index.pendingPart(ctx, b, in, u)
	case errs.ReasonOf(err) == NoSuchUpload:
		p, err = s.partOfObject(ctx, who, b, in, err)
	}
	if err != nil {
		return nil, err
	}
	d := &p.record.Detail
	if EncryptionMethod(d.Enc) == EncryptCustomer {
		return nil, invalidRequest(
			"Server-side encryption with customer-provided keys (SSE-C) is not supported for GetPart.")
	}
	out := rows.UploadedPart{Part: p.Part, Modified: p.record.Modified}
	res := &GetPartResult{Part: toPart(&out), Completed: p.done, VersionID: p.version,
		StorageClass: storageclass.Name(p.class), Encryption: encryptionOf(d, nil), Length: p.Size}
	if in.Range.Kind != RangeNone {
		off, n, ok := in.Range.resolve(p.Size)
		if !ok {
			e := errs.New(errs.RangeUnsatisfied, InvalidRange, "The requested range is not satisfiable")
			e.Detail = map[string]string{"ActualObjectSize": itoa(p.Size)}
			return nil, e
		}
		res.Offset, res.Length, res.Partial = off, n, true
		if n != p.Size {
			res.Checksums = nil // the checksums cover the whole part
		}
	}
	var data *kms.DataKey
	if d.Enc != 0 {
		k, err := s.keyring.dataKey(ctx, who, objectName{b.Name, in.Key}, d, nil)
		if err != nil {
			return nil, err
		}
		data = &k
		p.record.Flags |= rows.FlagEncrypted
	}
	p.record.Size, p.record.salt = p.Size, p.Salt
	d.Blobs = rows.EncodeRefs(p.Pieces)
	res.Body, err = s.bodies.openBody(ctx, b, in.Key, &p.record, nil, data, res.Offset, res.Length)
	return res, err
}

// partOfObject returns a part of the object that a completed upload created. If that object no longer exists, it
// returns the error passed as absence.
func (s *UploadService) partOfObject(
	ctx context.Context, who *iam.Principal, b *bucket, in *GetPartInput, absence error,
) (*uploadedPart, error) {
	id, ok := rows.ParseVersionID(in.UploadID)
	if !ok {
		return nil, absence
	}
	v, err := s.kv.Get(ctx, b.shards.Of(in.Key), rows.DoneKey(b.ID, in.Key, id))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, absence
	} else if err != nil {
		return nil, err
	}
	var done rows.CompletedUpload
	if err := rows.Decode(v.Data, &done); err != nil {
		return nil, err
	}
	var versionID rows.VersionID
	copy(versionID[:], done.ID)
	f, err := s.index.find(ctx, b, in.Key, versionID.String())
	if errs.KindOf(err) == errs.NotFound {
		return nil, absence
	} else if err != nil {
		return nil, err
	}
	// The access control list, owner and tags of the object may differ from those of the object that was authorized.
	q := accessRequest{action: actGetObject, key: in.Key}
	if b.Versioning != VersioningOff {
		q.action = actGetObjectVersion
	}
	if !f.latest {
		q.version = f.versionID(b.Versioning)
	}
	if _, g, err := s.access.authorizeObject(ctx, who, in.Bucket, q, nil); err != nil {
		return nil, err
	} else if g.ID != f.ID {
		return nil, errMoved
	}
	if storageclass.Archived(f.Class) { // even if it is restored
		return nil, archivedState(f.Class, "The operation is not valid for the object's storage class")
	}
	m, err := s.index.manifestOf(ctx, b, in.Key, f.ID)
	if err != nil {
		return nil, err
	}
	p, _, ok, err := m.Find(in.PartNumber)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, noSuchPart(in)
	}
	r := record{Version: rows.Version{ID: f.ID, Modified: f.Modified, Cold: f.Cold, Detail: f.Detail}}
	return &uploadedPart{Part: *p, class: f.Class, version: f.versionID(b.Versioning), done: true, record: r}, nil
}

func noSuchPart(in *GetPartInput) error {
	e := errs.New(errs.NotFound, NoSuchPart, "The specified part does not exist.").On(in.Key)
	e.Detail = map[string]string{"PartNumber": itoa(in.PartNumber), "UploadId": in.UploadID}
	return e
}

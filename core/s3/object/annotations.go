package object

import (
	"cmp"
	"context"
	"io"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
)

// AnnotationService implements the annotations of versions.
type AnnotationService struct {
	index   *index
	access  *authorizer
	keyring *keyring
	bodies  *dataStore
	writer  *writer
}

// Limits of annotations, from the Amazon S3 User Guide.
const (
	MaxAnnotations    = 1000    // per version
	MaxAnnotationSize = 1 << 20 // bytes of a payload; the minimum is 1
	MaxAnnotationName = 512     // bytes
)

// AnnotationOverhead is the quota charge per annotation in addition to its payload. It covers the row, whose key holds
// the name and the key of the object. Otherwise one object could hold megabytes of rows that no quota counts.
const AnnotationOverhead = 2 << 10

// Annotation is a named text attached to a version of an object.
type Annotation struct {
	Name         string
	Size         int64
	ETag         string
	LastModified time.Time
	Checksums    []Checksum
	Replication  ReplicationStatus
}

// AnnotationInput identifies an annotation. For PutAnnotation it also has the payload.
type AnnotationInput struct {
	Bucket, Key, VersionID string
	Name                   string
	ObjectIfMatch          string // ETag that the object must have, without quotes; "" matches any
	// replace or delete an annotation under governance retention; needs a permission of its own
	BypassGovernance bool

	Body       io.Reader
	Size       int64 // -1 when unknown
	ContentMD5 []byte
	Checksums  []ChecksumSpec
}

// AnnotationResult is the result of an operation on one annotation.
type AnnotationResult struct {
	Annotation
	VersionID  string // version ID of the object
	Encryption EncryptionInfo
	Body       Body // only from GetAnnotation; the caller must close it
}

// PutAnnotation adds an annotation to a version, or replaces the one with the same name. Nothing else about the version
// changes.
func (s *AnnotationService) PutAnnotation(
	ctx context.Context, who iam.Principal, in *AnnotationInput,
) (*AnnotationResult, error) {
	res, err := s.putAnnotation(ctx, &who, in)
	if err != nil {
		return nil, failed("object.PutAnnotation", in.Key, err)
	}
	return res, nil
}

func (s *AnnotationService) putAnnotation(
	ctx context.Context, who *iam.Principal, in *AnnotationInput,
) (*AnnotationResult, error) {
	b, f, err := s.findAnnotated(ctx, who, in, actPutAnnotation, actPutVersionAnnotation)
	if err != nil {
		return nil, err
	}
	switch {
	case in.Size == 0:
		return nil, emptyAnnotation()
	case in.Size > MaxAnnotationSize:
		return nil, tooLarge(MaxAnnotationSize)
	}
	if err := in.checkObject(f.record); err != nil {
		return nil, err
	}
	src := bodySource{
		body: &textReader{src: in.Body}, size: in.Size, maxSize: MaxAnnotationSize, md5: in.ContentMD5,
		sums: in.Checksums,
	}
	if len(in.Checksums) == 0 {
		src.compute = defaultChecksums
	}
	a, err := s.writer.annotate(ctx, b, f, &annotationWrite{who: who, in: in, src: &src})
	if err != nil {
		return nil, err
	}
	return &AnnotationResult{
		Annotation: a.toAnnotation(in.Name), VersionID: f.versionID(b.Versioning),
		Encryption: encryptionOf(&f.Detail, nil),
	}, nil
}

// annotationWrite is an annotation that is being written.
type annotationWrite struct {
	who     *iam.Principal // must be allowed to use the data key of the object
	in      *AnnotationInput
	src     *bodySource
	replica bool
}

// annotate ingests a payload and commits it as an annotation of f.
func (wr *writer) annotate(ctx context.Context, b *bucket, f found, w *annotationWrite) (*annotation, error) {
	key, name := w.in.Key, w.in.Name
	data, err := wr.keyring.annotationDataKey(ctx, w.who, objectName{b.Name, key}, f.record)
	if err != nil {
		return nil, err
	}
	a := newAnnotation()
	// The lease protects the payload's blobs from garbage collection until the commit.
	wr.leases.AcquireWrite(a.ID)
	defer wr.leases.ReleaseWrite(a.ID)
	set := f.AnnotationSet()
	// set.Key is the object's original key if it has been renamed.
	if err := wr.bodies.ingestAnnotation(ctx, b, cmp.Or(set.Key, key), set.VersionID(), a, w.src,
		EncryptionMethod(f.Detail.Enc), data); err != nil {
		return nil, err
	}
	if a.Size == 0 {
		return nil, emptyAnnotation()
	}
	// The payload is encrypted with the data key of f. So it must be added to this version, even if another one is
	// current by now.
	err = wr.updateMetadata(ctx, w.who, b, key, f.ID.String(), func(tx *keyTx, g found) error {
		if err := w.in.checkObject(g.record); err != nil {
			return err
		}
		old, err := tx.annotation(g.record, name)
		if err != nil {
			return err
		}
		if old != nil {
			if w.in.BypassGovernance {
				// checkUnlocked verifies that this principal may bypass governance retention.
				tx.bypass = w.who
			}
			if err := tx.checkUnlocked(g.record); err != nil {
				return err
			}
			if err := tx.releaseAnnotation(g.record, old); err != nil {
				return err
			}
		}
		if n := g.AnnotationSet().Count + 1; n > MaxAnnotations {
			return errs.New(errs.Invalid, TooManyAnnotations,
				"The object annotation count (%d) exceeds the limit (%d).", n, MaxAnnotations)
		}
		a.Modified = max(tx.now.Latest.UnixMilli(), g.Modified)
		if w.replica {
			a.Detail.Replication = uint8(ReplicationReplica)
		} else {
			tx.replicateAnnotation(g.record, name, a)
			tx.emit(eventCause{bucketconfig.EventAnnotated, w.who}, g.record)
		}
		tx.putAnnotation(g.record, name, a)
		return nil
	})
	if err != nil {
		wr.bodies.dropUnlessCommitted(ctx, err, a.pieces)
		if errs.KindOf(err) == errs.NotFound && w.in.VersionID == "" {
			// the version was deleted or replaced while the payload was read
			return nil, errs.New(errs.Conflict, OperationAborted,
				"A conflicting conditional operation is currently in progress against this resource. Please try again.")
		}
		return nil, err
	}
	return a, nil
}

// annotationContext returns the condition keys of an annotation. Policies can compare the beginning of its name.
func annotationContext(name string) map[string][]string {
	return map[string][]string{"s3:annotation-prefix": {name}}
}

// findAnnotated authorizes an operation on an annotation, checks the name, and returns the version that the annotation
// belongs to.
func (s *AnnotationService) findAnnotated(
	ctx context.Context, who *iam.Principal, in *AnnotationInput, current, noncurrent string,
) (*bucket, found, error) {
	return s.access.authorizeObject(ctx, who, in.Bucket, in.access(current, noncurrent), checkAnnotationName(in.Name))
}

func (in *AnnotationInput) access(current, noncurrent string) accessRequest {
	return accessRequest{
		action: byVersion(in.VersionID, current, noncurrent), key: in.Key, version: in.VersionID,
		context: annotationContext(in.Name),
	}
}

// checkObject compares the ETag of the object with the one that the request expects.
func (in *AnnotationInput) checkObject(r *record) error {
	if in.ObjectIfMatch != "" && in.ObjectIfMatch != "*" && in.ObjectIfMatch != r.ETag() {
		return preconditionFailed("x-amz-object-if-match")
	}
	return nil
}

// checkAnnotationName applies the naming rules of the Amazon S3 User Guide ("Annotating your objects").
func checkAnnotationName(name string) error {
	lower := strings.ToLower(name)
	switch {
	case name == "":
		return errs.New(errs.Invalid, AnnotationNameMissing, "You must specify a user annotation name.")
	case len(name) > MaxAnnotationName:
		return errs.New(errs.Invalid, AnnotationNameTooLong, "Your annotation name is too long.")
	case strings.HasPrefix(lower, "aws"), strings.HasPrefix(lower, "s3"):
		return errs.New(errs.Invalid, InvalidAnnotationName, "Your annotation name cannot start with 'aws' or 's3'.")
	case !annotationText(name):
		return errs.New(errs.Invalid, InvalidAnnotationName, "Your annotation name contains invalid characters.")
	}
	return nil
}

// annotationText reports whether s has only characters that are allowed in names of annotations.
func annotationText(s string) bool {
	return utf8.ValidString(s) && strings.IndexFunc(s, func(c rune) bool {
		return !unicode.IsLetter(c) && !unicode.IsMark(c) && !unicode.IsDigit(c) && !strings.ContainsRune("_.-", c)
	}) < 0
}

func emptyAnnotation() error {
	return errs.New(errs.Invalid, EntityTooSmall, "Your proposed upload is smaller than the minimum allowed size")
}

// annotationDataKey opens the data key of an object to encrypt or decrypt its annotations. It returns nil if the object
// is not encrypted.
func (kr *keyring) annotationDataKey(
	ctx context.Context, who *iam.Principal, of objectName, r *record,
) (*kms.DataKey, error) {
	switch EncryptionMethod(r.Detail.Enc) {
	case EncryptNone:
		return nil, nil
	case EncryptCustomer:
		return nil, invalidRequest(
			"Annotations are not supported for objects that are encrypted with customer-provided keys (SSE-C).")
	}
	k, err := kr.dataKey(ctx, who, of, &r.Detail, nil)
	return &k, err
}

// DeleteAnnotation deletes an annotation permanently. It succeeds if there is none.
func (s *AnnotationService) DeleteAnnotation(
	ctx context.Context, who iam.Principal, in *AnnotationInput,
) (*AnnotationResult, error) {
	res, err := s.deleteAnnotation(ctx, &who, in)
	if err != nil {
		return nil, failed("object.DeleteAnnotation", in.Key, err)
	}
	return res, nil
}

func (s *AnnotationService) deleteAnnotation(
	ctx context.Context, who *iam.Principal, in *AnnotationInput,
) (*AnnotationResult, error) {
	b, _, err := s.findAnnotated(ctx, who, in, actDeleteAnnotation, actDeleteVersionAnnotation)
	if err != nil {
		return nil, err
	}
	res := &AnnotationResult{}
	err = s.writer.updateMetadata(ctx, who, b, in.Key, in.VersionID, func(tx *keyTx, f found) error {
		q := in.access(actDeleteAnnotation, actDeleteVersionAnnotation)
		if err := s.access.allowed(ctx, who, tx.b, q); err != nil { // the tags may have changed since the first check
			return err
		}
		res.VersionID = f.versionID(tx.b.Versioning)
		if err := in.checkObject(f.record); err != nil {
			return err
		}
		a, err := tx.annotation(f.record, in.Name)
		if err != nil {
			return err
		}
		if a == nil {
			// errNoChange makes updateMetadata succeed without a commit.
			return errNoChange
		}
		if in.BypassGovernance {
			tx.bypass = who
		}
		if err := tx.checkUnlocked(f.record); err != nil {
			return err
		}
		tx.emit(eventCause{bucketconfig.EventAnnotationDeleted, who}, f.record)
		tx.batch.Delete(f.AnnotationRow(tx.b.ID, tx.key, in.Name))
		return tx.releaseAnnotation(f.record, a)
	})
	return res, err
}

// textReader returns an error when its input is not UTF-8.
type textReader struct {
	src  io.Reader
	tail [utf8.UTFMax]byte // incomplete character at the end of the last read
	n    int
}

func (r *textReader) Read(p []byte) (int, error) {
	n, err := r.src.Read(p)
	if !r.valid(p[:n]) || err == io.EOF && r.n > 0 {
		return 0, errs.New(errs.Invalid, UnsupportedMediaType,
			"The request payload contains an unsupported media type. The annotation payload must be valid UTF-8 "+
				"encoded text.")
	}
	return n, err
}

// valid reports whether b continues a valid UTF-8 stream. It keeps an incomplete final character for the next call.
func (r *textReader) valid(b []byte) bool {
	// First complete the character that the previous read left unfinished.
	for r.n > 0 && len(b) > 0 {
		r.tail[r.n] = b[0]
		r.n++
		b = b[1:]
		if utf8.FullRune(r.tail[:r.n]) {
			if _, size := utf8.DecodeRune(r.tail[:r.n]); size != r.n {
				return false
			}
			r.n = 0
		}
	}
	if len(b) == 0 {
		return true
	}
	end := len(b)
	for i := end - 1; i >= max(end-utf8.UTFMax, 0); i-- {
		if utf8.RuneStart(b[i]) {
			if !utf8.FullRune(b[i:]) {
				end = i
			}
			break
		}
	}
	r.n = copy(r.tail[:], b[end:])
	return utf8.Valid(b[:end])
}

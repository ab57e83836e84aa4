package object

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// maxCopiedInline limits the annotation payload bytes that a copy stores inline in its commit. Further payloads are
// written to blobs.
const maxCopiedInline = 8 << 20

// namedAnnotation is an annotation with its name.
type namedAnnotation struct {
	name string
	*annotation
}

// annotationCopies holds the annotations that are copied with an object. Their payloads are stored before the copy is
// committed.
type annotationCopies struct {
	bodies *dataStore
	list   []namedAnnotation
}

// copyAnnotations stores copies of the payloads of the source's annotations. The commit of rec refers to them.
func (s *Service) copyAnnotations(
	ctx context.Context, who *iam.Principal, in *CopyInput, src *copySource, b *bucket, rec *record, env *envelope,
) (*annotationCopies, error) {
	c := &annotationCopies{bodies: s.bodies}
	if in.NoAnnotations || src.f.AnnotationSet().Count == 0 {
		return c, nil
	}
	if env.method == EncryptCustomer {
		return nil, invalidRequest(
			"Annotations are not supported for objects that are encrypted with customer-provided keys (SSE-C).")
	}
	data, err := s.keyring.annotationDataKey(ctx, who, objectName{src.bucket.Name, in.SrcKey}, src.f.record)
	if err != nil {
		return nil, err
	}
	// The copy's annotation rows are keyed by a new set ID.
	set := rows.NewVersionID(time.Now(), rows.VersionID{})
	all := &rows.AnnotationSet{ID: set[:]}
	inlined := 0
	read := accessRequest{
		action: byVersion(in.SrcVersionID, actGetAnnotation, actGetVersionAnnotation), key: in.SrcKey,
		version: in.SrcVersionID,
	}
	write := accessRequest{action: actPutAnnotation, key: in.Key, owner: b.ownerOfNew(who)}
	err = s.index.eachAnnotation(ctx, src.bucket, in.SrcKey, src.f.record, "",
		func(name string, from *annotation) error {
			read.context, write.context = annotationContext(name), annotationContext(name)
			if err := s.access.allowed(ctx, who, src.bucket, read); err != nil {
				return err
			}
			if err := s.access.allowed(ctx, who, b, write); err != nil {
				return err
			}
			body, err := s.bodies.openAnnotation(ctx, src.bucket, in.SrcKey, src.f.record, from, data)
			if err != nil {
				return err
			}
			defer body.Close()
			take := bodySource{body: body, size: from.Size, compute: algorithmsOf(from.Sums)}
			if in.ChecksumAlgorithm != checksum.None {
				take.compute = []checksum.Algorithm{in.ChecksumAlgorithm}
			}
			a := newAnnotation()
			// The lease protects the payload's blobs from garbage collection until the commit.
			s.Leases.AcquireWrite(a.ID)
			c.list = append(c.list, namedAnnotation{name, a})
			if inlined > maxCopiedInline {
				// -1 forces even a small payload into a blob.
				take.inline = -1
			}
			if err := s.bodies.ingestAnnotation(ctx, b, in.Key, set, a, &take, env.method, env.dataKey()); err != nil {
				return err
			}
			inlined += len(a.inline)
			all.Count++
			all.Bytes += a.usage()
			return nil
		})
	if err != nil {
		c.drop(ctx)
		c.releaseLeases()
		if isMoved(err) {
			err = errs.New(errs.Conflict, OperationAborted,
				"The annotations of the source changed while they were copied. Please try again.")
		}
		return nil, err
	}
	rec.Detail.Annotations, rec.copied = all, c.list
	return c, nil
}

// drop removes the blobs of the payloads when the copy was not committed.
func (c *annotationCopies) drop(ctx context.Context) {
	var refs []blobref.Ref
	for _, a := range c.list {
		refs = append(refs, a.pieces...)
	}
	c.bodies.dropBlobs(ctx, refs)
}

// releaseLeases releases the write leases on the payloads, once their rows are committed or never will be.
func (c *annotationCopies) releaseLeases() {
	for _, a := range c.list {
		c.bodies.leases.ReleaseWrite(a.ID)
	}
}

// putCopied adds the copied annotations to the version that the transaction writes.
func (tx *keyTx) putCopied(r *record) {
	for _, c := range r.copied {
		c.Modified = r.Modified
		tx.replicateAnnotation(r, c.name, c.annotation)
		tx.putAnnotationRows(r, c.name, c.annotation)
	}
}

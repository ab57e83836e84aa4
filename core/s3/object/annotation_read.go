package object

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// GetAnnotation opens an annotation. It works for archived objects, too.
func (s *AnnotationService) GetAnnotation(
	ctx context.Context, who iam.Principal, in *AnnotationInput,
) (*AnnotationResult, error) {
	res, err := s.getAnnotation(ctx, &who, in)
	if err != nil {
		return nil, failed("object.GetAnnotation", in.Key, err)
	}
	return res, nil
}

func (s *AnnotationService) getAnnotation(
	ctx context.Context, who *iam.Principal, in *AnnotationInput,
) (*AnnotationResult, error) {
	// Start over if the annotation is replaced between reading its row and opening its payload.
	for moves := 0; ; moves++ {
		b, f, err := s.findAnnotated(ctx, who, in, actGetAnnotation, actGetVersionAnnotation)
		if err != nil {
			return nil, err
		}
		a, err := s.index.readAnnotation(ctx, b, in.Key, f.record, in.Name)
		if err != nil {
			return nil, err
		}
		if a == nil {
			e := errs.New(errs.NotFound, NoSuchAnnotation, "The specified annotation does not exist.").On(in.Key)
			e.Detail = map[string]string{"AnnotationName": in.Name}
			return nil, e
		}
		data, err := s.keyring.annotationDataKey(ctx, who, objectName{b.Name, in.Key}, f.record)
		if err != nil {
			return nil, err
		}
		res := &AnnotationResult{
			Annotation: a.toAnnotation(in.Name), VersionID: f.versionID(b.Versioning),
			Encryption: encryptionOf(&f.Detail, nil),
		}
		res.Body, err = s.bodies.openAnnotation(ctx, b, in.Key, f.record, a, data)
		switch {
		case err == nil:
			return res, nil
		case !isMoved(err):
			return nil, err
		case moves == maxMoves:
			return nil, &errs.E{Kind: errs.Corrupt, Msg: "A part of the annotation is missing.", Err: err}
		}
	}
}

// openAnnotation opens the payload of an annotation of r. If the annotation was replaced since it was read, isMoved
// reports true for the error.
func (bs *dataStore) openAnnotation(
	ctx context.Context, b *bucket, key string, r *record, a *annotation, data *kms.DataKey,
) (Body, error) {
	a.salt = a.ID
	// The payload has its own row, which holds either the bytes (FlagInline) or a list of blobs.
	if !a.Is(rows.FlagInRecord) {
		v, err := bs.kv.Get(ctx, b.shards.Of(key), r.PayloadRow(b.ID, key, a.ID))
		if errors.Is(err, kv.ErrNotFound) {
			return nil, errMoved
		} else if err != nil {
			return nil, err
		}
		if a.Is(rows.FlagInline) {
			return openInline(&a.record, v.Data, data, 0, a.Size)
		}
		a.Detail.Blobs = v.Data
	}
	// After a rename, the blobs still belong to the original key, which the annotation set records.
	return bs.openBody(ctx, b, cmp.Or(r.AnnotationSet().Key, key), &a.record, nil, data, 0, a.Size)
}

// ListAnnotationsInput is the input of ListAnnotations.
type ListAnnotationsInput struct {
	Bucket, Key, VersionID string
	Prefix                 string
	Token                  *string // from the previous page
	Max                    int     // 1 to MaxAnnotations
}

// AnnotationsPage is a page of annotations, sorted by name.
type AnnotationsPage struct {
	VersionID   string // version ID of the object
	Annotations []Annotation
	Next        string // token of the next page; "" on the last page
}

// ListAnnotations lists the annotations of a version.
func (s *AnnotationService) ListAnnotations(
	ctx context.Context, who iam.Principal, in *ListAnnotationsInput,
) (*AnnotationsPage, error) {
	page, err := s.listAnnotations(ctx, &who, in)
	if err != nil {
		return nil, failed("object.ListAnnotations", in.Key, err)
	}
	return page, nil
}

func (s *AnnotationService) listAnnotations(
	ctx context.Context, who *iam.Principal, in *ListAnnotationsInput,
) (*AnnotationsPage, error) {
	b, f, err := s.access.authorizeObject(ctx, who, in.Bucket, accessRequest{
		action: byVersion(in.VersionID, actListAnnotations, actListVersionAnnotations), key: in.Key,
		version: in.VersionID,
		context: map[string][]string{"s3:annotation-prefix": {in.Prefix}, "s3:max-annotation-results": {itoa(in.Max)}},
	}, nil)
	if err != nil {
		return nil, err
	}
	if len(in.Prefix) > MaxAnnotationName || !annotationText(in.Prefix) {
		return nil, errs.New(errs.Invalid, InvalidPrefix, "The annotation prefix you have provided is not valid.")
	}
	from := in.Prefix
	if in.Token != nil {
		after, err := base64.RawURLEncoding.DecodeString(*in.Token)
		if err != nil || len(after) == 0 || !strings.HasPrefix(string(after), in.Prefix) {
			e := invalidArgument("The continuation token provided is incorrect").(*errs.E)
			e.Detail = map[string]string{"ArgumentName": "continuation-token"}
			return nil, e
		}
		from = string(after) + "\x00" // the smallest string after the name of the token
	}
	page := &AnnotationsPage{VersionID: f.versionID(b.Versioning)}
	if f.AnnotationSet().Count == 0 {
		return page, nil
	}
	return page, s.index.eachAnnotation(ctx, b, in.Key, f.record, from,
		func(name string, a *annotation) error {
			if !strings.HasPrefix(name, in.Prefix) {
				// errEnough ends the iteration without an error.
				return errEnough
			}
			if n := len(page.Annotations); n == in.Max {
				page.Next = base64.RawURLEncoding.EncodeToString([]byte(page.Annotations[n-1].Name))
				return errEnough
			}
			page.Annotations = append(page.Annotations, a.toAnnotation(name))
			return nil
		})
}

package s3api

import (
	"strconv"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

const hdrObjectVersion = "x-amz-object-version-id"

// annotationInput returns the parameters that all operations on an annotation have in common.
func (r *request) annotationInput() *object.AnnotationInput {
	return &object.AnnotationInput{
		Bucket: r.bucket, Key: r.key, VersionID: r.query.get("versionId"), Name: r.query.get("annotationName"),
		ObjectIfMatch: bareETag(r.header("x-amz-object-if-match")), BypassGovernance: r.bypassGovernance(),
	}
}

// putObjectAnnotation handles PUT /bucket/key?annotation&annotationName=
func putObjectAnnotation(r *request) (*response, error) {
	in := r.annotationInput()
	up, err := r.openUpload(object.MaxAnnotationSize)
	if err != nil {
		return nil, err
	}
	in.Body, in.Size, in.ContentMD5, in.Checksums = up.body, up.size, up.md5, up.checksums
	res, err := r.srv.objects.Annotations.PutAnnotation(r.ctx, r.who, in)
	if err != nil {
		// If reading the body failed, explain reports that as the cause.
		return nil, deleteMarkerError(up.explain(err))
	}
	resp := r.ok()
	resp.set("ETag", quoted(res.ETag))
	resp.set(hdrObjectVersion, res.VersionID)
	// true also sends x-amz-checksum-type.
	resp.setChecksums(res.Checksums, true)
	resp.setEncryption(&res.Encryption)
	x := s3xml.New("PutObjectAnnotationOutput", 256)
	x.Text("Key", r.key)
	x.Text("AnnotationName", res.Name)
	resp.xml = x.Bytes()
	return resp, nil
}

// getObjectAnnotation handles GET /bucket/key?annotation&annotationName=
func getObjectAnnotation(r *request) (*response, error) {
	if err := r.checkChecksumMode(); err != nil {
		return nil, err
	}
	res, err := r.srv.objects.Annotations.GetAnnotation(r.ctx, r.who, r.annotationInput())
	if err != nil {
		return nil, deleteMarkerError(err)
	}
	resp := r.ok()
	resp.set("Content-Type", "application/octet-stream")
	resp.set("Last-Modified", httpTime(res.LastModified))
	resp.set("ETag", quoted(res.ETag))
	resp.set(hdrObjectVersion, res.VersionID)
	resp.set("x-amz-replication-status", res.Replication.String())
	resp.setEncryption(&res.Encryption)
	if r.checksumMode() {
		resp.setChecksums(res.Checksums, true)
	}
	resp.body, resp.length = res.Body, res.Size
	return resp, nil
}

// deleteObjectAnnotation handles DELETE /bucket/key?annotation&annotationName=
func deleteObjectAnnotation(r *request) (*response, error) {
	res, err := r.srv.objects.Annotations.DeleteAnnotation(r.ctx, r.who, r.annotationInput())
	if err != nil {
		return nil, deleteMarkerError(err)
	}
	resp := r.noContent()
	resp.set(hdrObjectVersion, res.VersionID)
	return resp, nil
}

// listObjectAnnotations handles GET /bucket/key?annotation
func listObjectAnnotations(r *request) (*response, error) {
	const limitName = "max-annotation-results"
	in := &object.ListAnnotationsInput{
		Bucket: r.bucket, Key: r.key, VersionID: r.query.get("versionId"), Max: object.MaxAnnotations,
	}
	limit, limited := r.query.lookup(limitName)
	if limit != "" {
		n, err := strconv.ParseInt(limit, 10, 32)
		if err != nil {
			return nil, s3err.Argument(limitName, limit,
				"Provided "+limitName+" not an integer or within integer range")
		}
		if n < 1 || n > object.MaxAnnotations {
			return nil, s3err.Argument(limitName, limit, "Argument "+limitName+" must be an integer between 1 and 1000")
		}
		in.Max = int(n)
	}
	prefix, prefixed := r.query.lookup("annotation-prefix")
	in.Prefix = prefix
	if token, ok := r.query.lookup("continuation-token"); ok {
		in.Token = &token
	}
	page, err := r.srv.objects.Annotations.ListAnnotations(r.ctx, r.who, in)
	if err != nil {
		return nil, deleteMarkerError(err)
	}
	x := s3xml.New("ListObjectAnnotationsOutput", 512+len(page.Annotations)*256)
	x.Open("Annotations")
	for i := range page.Annotations {
		a := &page.Annotations[i]
		x.Open("AnnotationEntry")
		x.Text("AnnotationName", a.Name)
		x.Time("LastModified", a.LastModified)
		x.ETag(a.ETag)
		for _, sum := range a.Checksums {
			x.Text("ChecksumAlgorithm", sum.Algorithm.String())
		}
		x.Int("Size", a.Size)
		x.Optional("ReplicationStatus", a.Replication.String())
		x.Close("AnnotationEntry")
	}
	x.Close("Annotations")
	x.Text("Bucket", r.bucket)
	x.Text("Key", r.key)
	if prefixed {
		x.Text("AnnotationPrefix", prefix)
	}
	if limited {
		x.Int("MaxAnnotationResults", int64(in.Max))
	}
	x.Int("AnnotationCount", int64(len(page.Annotations)))
	if in.Token != nil {
		x.Text("ContinuationToken", *in.Token)
	}
	x.Optional("NextContinuationToken", page.Next)
	resp := r.ok()
	resp.set(hdrObjectVersion, page.VersionID)
	resp.xml = x.Bytes()
	return resp, nil
}

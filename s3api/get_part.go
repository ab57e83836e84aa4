package s3api

import (
	"net/http"
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// getPart handles GET /bucket/key?part&partNumber=&uploadId=
func getPart(r *request) (*response, error) {
	in := &object.GetPartInput{Bucket: r.bucket, Key: r.key, UploadID: r.query.get("uploadId")}
	if in.UploadID == "" {
		return nil, s3err.Argument("uploadId", "", "This operation does not accept a part without uploadId")
	}
	err := r.checkChecksumMode()
	if err != nil {
		return nil, err
	}
	if in.PartNumber, err = parsePartNumber(r.query.get("partNumber")); err != nil {
		return nil, err
	}
	for i := range r.headers {
		if hasPrefixFold(r.headers[i].Name, "x-amz-server-side-encryption") {
			return nil, s3err.Newf(s3err.InvalidRequest,
				"Encryption headers are not supported for GetPart.").With("Header", strings.ToLower(r.headers[i].Name))
		}
	}
	if v := r.header("Range"); v != "" {
		in.Range = parseRange(v)
	}
	res, err := r.srv.objects.Uploads.GetPart(r.ctx, r.who, in)
	if err != nil {
		return nil, r.readFailure(err)
	}
	resp := r.ok()
	// These are for the access log.
	r.size, r.version = res.Size, res.VersionID
	if res.Partial {
		resp.status = http.StatusPartialContent
		resp.set("Content-Range", contentRange(res.Offset, res.Length, res.Size))
	}
	status := "IN_PROGRESS"
	if res.Completed {
		status = "COMPLETED"
	}
	resp.set("x-amz-multipart-upload-status", status)
	resp.set("Content-Type", defaultContentType)
	resp.set("Last-Modified", httpTime(res.LastModified))
	resp.set("ETag", quoted(res.ETag))
	resp.set("Accept-Ranges", "bytes")
	resp.set("x-amz-version-id", res.VersionID)
	resp.setEncryption(&res.Encryption)
	if res.StorageClass != "STANDARD" {
		resp.set("x-amz-storage-class", res.StorageClass)
		// Billing uses readClass for retrieval charges.
		r.readClass = res.StorageClass
	}
	if r.checksumMode() {
		resp.setChecksums(res.Checksums, false)
	}
	resp.body, resp.length = res.Body, res.Length
	return resp, nil
}

package s3api

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// putObject handles PUT /bucket/key
func putObject(r *request) (*response, error) {
	acl, err := r.objectOptions()
	if err != nil {
		return nil, err
	}
	conditions, err := r.writeConditions()
	if err != nil {
		return nil, err
	}
	tags, err := r.taggingHeader()
	if err != nil {
		return nil, err
	}
	lock, err := r.lockHeaders()
	if err != nil {
		return nil, err
	}
	up, err := r.openUpload(object.MaxPutSize)
	if err != nil {
		return nil, err
	}
	if lock != (object.ObjectLock{}) && up.md5 == nil && len(up.checksums) == 0 {
		return nil, s3err.Newf(s3err.InvalidRequest,
			"Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock "+
				"parameters")
	}
	res, err := r.srv.objects.Put(r.ctx, r.who, &object.PutInput{
		Bucket: r.bucket, Key: r.key, Replica: r.isReplica(),
		Body: up.body, Size: up.size,
		Headers:      r.contentHeaders(),
		Metadata:     r.userMetadata(),
		Tags:         tags,
		StorageClass: r.header("x-amz-storage-class"),
		Lock:         lock,
		ACL:          acl,
		ContentMD5:   up.md5,
		Checksums:    up.checksums,
		Conditions:   conditions,
		Encryption:   r.encryption(),
	})
	if err != nil {
		return nil, up.explain(err)
	}
	// Log and bill the object's size, without any aws-chunked framing.
	r.bytesIn, r.version = res.Size, res.VersionID
	resp := r.ok()
	resp.set("ETag", quoted(res.ETag))
	resp.setNewVersionID(res.VersionID)
	resp.setExpiry(res.Expires)
	// true also sends x-amz-checksum-type.
	resp.setChecksums(res.Checksums, true)
	resp.setEncryption(&res.Encryption)
	return resp, nil
}

// objectOptions returns the access control list in the headers. It returns an error if the request asks for options
// that this server does not support. Storing the object without them would be worse.
func (r *request) objectOptions() (object.ACLInput, error) {
	// lists is set if the request has an ACL header.
	lists := false
	for i := range r.headers {
		name := r.headers[i].Name
		if !hasPrefixFold(name, "x-amz-") {
			continue
		}
		value := r.headers[i].Value
		switch strings.ToLower(name) {
		case "x-amz-write-offset-bytes":
			// s3err.Header reports the header as not implemented.
			return object.ACLInput{}, s3err.Header("x-amz-write-offset-bytes")
		case hdrEventHold, hdrEventHoldDays, hdrEventHoldYears:
			if err := refuseEventHold(strings.ToLower(name), value); err != nil {
				return object.ACLInput{}, err
			}
		case "x-amz-acl", "x-amz-grant-read", "x-amz-grant-write", "x-amz-grant-read-acp", "x-amz-grant-write-acp",
			"x-amz-grant-full-control":
			lists = true
		case "x-amz-website-redirect-location":
			if err := checkRedirect(value); err != nil {
				return object.ACLInput{}, err
			}
		}
	}
	if !lists {
		return object.ACLInput{}, nil
	}
	return r.aclHeaders(cannedObjectACL)
}

// checkRedirect returns an error if a website redirect has an invalid target.
func checkRedirect(location string) error {
	if location == "" || location[0] == '/' || strings.HasPrefix(location, "http://") ||
		strings.HasPrefix(location, "https://") {
		return nil
	}
	return s3err.New(s3err.InvalidRedirectLocation)
}

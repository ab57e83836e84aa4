package s3api

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// renameObject handles PUT /bucket/key?renameObject with x-amz-rename-source. At Amazon only directory buckets support
// it.
func renameObject(r *request) (*response, error) {
	if err := r.refuseBody(); err != nil {
		return nil, err
	}
	v := r.header("x-amz-rename-source")
	source := strings.TrimPrefix(unescape(v), "/")
	// Clients send the source key with or without the bucket, which must be the same.
	source = strings.TrimPrefix(source, r.bucket+"/")
	if source == "" || !validKeyText(source) {
		return nil, s3err.Argument("x-amz-rename-source", v, "Rename Source must mention the source key")
	}
	err := r.srv.objects.Rename(r.ctx, r.who, &object.RenameInput{
		Bucket: r.bucket, Source: source, Key: r.key,
		SrcConditions: r.readConditions("x-amz-rename-source-"),
		Conditions:    r.readConditions(""),
		Token:         r.header("x-amz-client-token"),
	})
	if err != nil {
		if e := s3err.From(err); e.Code == s3err.NoSuchKey {
			return nil, e.With("Key", source)
		}
		return nil, err
	}
	return r.ok(), nil
}

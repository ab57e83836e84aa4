package s3api

import (
	"regexp"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// kmsKeyARN matches the ARNs that the API allows.
var kmsKeyARN = regexp.MustCompile(`^arn:aws[a-zA-Z0-9-]*:kms:[a-z0-9-]+:[0-9]{12}:key/[a-zA-Z0-9-]+$`)

// updateObjectEncryption handles PUT /bucket/key?encryption. The errors are from the API reference.
func updateObjectEncryption(r *request) (*response, error) {
	var in s3xml.ObjectEncryption
	if err := r.readXML("ObjectEncryption", r.srv.cfg.Limits.XMLBody, mustDigest, &in); err != nil {
		return nil, err
	}
	refuse := func(why string) (*response, error) { return nil, s3err.Newf(s3err.InvalidRequest, "%s", why) }
	switch {
	case r.verified.Version == 2:
		return refuse("Requests that modify an object encryption configuration require AWS Signature Version 4. " +
			"Modify the request to use AWS Signature Version 4, and then try again.")
	case in.KMS == nil || in.S3 != nil:
		return refuse("Requests that modify an object encryption configuration require a valid new encryption type. " +
			"Valid values are SSEKMS. " +
			"Modify the request to specify SSE-KMS for the updated encryption type, and then try again.")
	case in.KMS.KeyARN == "":
		return refuse("Requests that modify an object's encryption type to SSE-KMS require an AWS KMS key Amazon " +
			"Resource Name (ARN). " +
			"Modify the request to specify a KMS key ARN, and then try again.")
	case !kmsKeyARN.MatchString(in.KMS.KeyARN):
		return refuse("Requests that modify an object's encryption type to SSE-KMS require a valid AWS KMS key " +
			"Amazon Resource Name (ARN). " +
			"Confirm that you have a correctly formatted KMS key ARN in your request, and then try again.")
	case in.KMS.BucketKey != "" && in.KMS.BucketKey != "true" && in.KMS.BucketKey != "false":
		return refuse("The BucketKeyEnabled value isn't valid. Valid values are true or false. " +
			"Modify the request to specify a valid value, and then try again.")
	}
	err := r.srv.objects.UpdateEncryption(r.ctx, r.who, &object.UpdateEncryptionInput{
		Bucket: r.bucket, Key: r.key, VersionID: r.query.get("versionId"), KeyARN: in.KMS.KeyARN,
		BucketKey: in.KMS.BucketKey == "true",
	})
	if err != nil {
		return nil, deleteMarkerError(err)
	}
	return r.ok(), nil
}

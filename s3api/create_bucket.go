package s3api

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// createBucket handles PUT /bucket
func createBucket(r *request) (*response, error) {
	in := object.CreateBucketInput{Name: r.bucket}
	var err error
	if in.Ownership, err = r.ownershipHeader(); err != nil {
		return nil, err
	}
	if in.ACL, err = r.aclHeaders(cannedBucketACL); err != nil {
		return nil, err
	}
	switch v := r.header("x-amz-bucket-object-lock-enabled"); strings.ToLower(v) {
	case "", "false":
	case "true":
		in.ObjectLock = true
	default:
		return nil, s3err.Argument("x-amz-bucket-object-lock-enabled", v,
			"Value for x-amz-bucket-object-lock-enabled must be true or false")
	}
	var conf s3xml.CreateBucketConfiguration
	found, err := r.readOptionalXML("CreateBucketConfiguration", &conf)
	if err != nil {
		return nil, err
	}
	if found {
		if conf.Location != nil || conf.Bucket != nil && conf.Bucket.Type != "" {
			return nil, s3err.Newf(s3err.NotImplemented, "Directory buckets are not implemented")
		}
		in.Region = conf.LocationConstraint
		if in.Tags, err = tagList(conf.Tags); err != nil {
			return nil, err
		}
	}
	if err := r.srv.checkLocation(in.Region); err != nil {
		return nil, err
	}
	if err := cmp.Or(r.checkNamespace(in.Region), r.checkReservedName()); err != nil {
		return nil, err
	}
	if _, err := r.srv.objects.Buckets.CreateBucket(r.ctx, r.who, in); err != nil {
		return nil, err
	}
	resp := r.ok()
	resp.set("Location", r.bucketLocation(in.Region))
	resp.set("x-amz-bucket-arn", bucketARN(r.bucket))
	return resp, nil
}

// checkReservedName reserves the bucket "services" for the operator's account. Its owner gets the requests that any
// account sends to the Eucalyptus S3 path without a Version 2 signature.
func (r *request) checkReservedName() error {
	if _, root := r.srv.iam.Root(); r.bucket != "services" || r.who.AccountID == root.Principal.AccountID {
		return nil
	}
	return s3err.Newf(s3err.AccessDenied, "The bucket name services is reserved for the operator's account.")
}

// bucketLocation returns the Location header for a new bucket. It is a path in us-east-1, and for other regions a URL
// if buckets have host names (LocalStack's test_create_bucket_head_bucket, recorded at Amazon).
func (r *request) bucketLocation(region string) string {
	host := r.host
	// hostBucket is empty for a path-style request.
	if r.hostBucket == "" {
		host = r.bucket + "." + host
	}
	if region == "" || region == firstRegion || r.srv.bucketInHost(host, false) != r.bucket {
		return "/" + r.bucket
	}
	return r.origin.Scheme() + "://" + host + "/"
}

// checkNamespace checks whether the name of a new bucket is allowed in the namespace of the request. Names that end
// with an account, a region and "an" are reserved for the namespace of that account. Source: S3 User Guide, "Namespaces
// for general purpose buckets"; the error codes are those that users report.
func (r *request) checkNamespace(region string) error {
	const header = "x-amz-bucket-namespace"
	namespace, present := r.lookupHeader(header)
	rest, reserved := strings.CutSuffix(r.bucket, "-an")
	own := strings.HasSuffix(rest, "-"+r.who.AccountID+"-"+cmp.Or(region, r.srv.cfg.Region))
	switch {
	case present && namespace != "global" && namespace != "account-regional":
		return s3err.Newf(s3err.InvalidNamespaceHeader,
			"The x-amz-bucket-namespace header value %s is not valid. Only account-regional or global is supported.",
			namespace)
	case namespace == "account-regional" && (!reserved || !own), namespace == "global" && reserved:
		return s3err.New(s3err.InvalidBucketNamespace).With("BucketNamespace", namespace)
	case reserved && !present:
		return s3err.New(s3err.MissingNamespaceHeader)
	}
	return nil
}

func bucketARN(name string) string { return "arn:aws:s3:::" + name }

// firstRegion is the region that must not be named in a location constraint: Amazon's endpoint there returns
// InvalidLocationConstraint.
const firstRegion = "us-east-1"

// checkLocation checks a location constraint. With StrictRegion only the region of this server is allowed. Otherwise
// every valid name is, although all buckets are stored here.
func (s *Server) checkLocation(location string) error {
	switch {
	case location == firstRegion && location == s.cfg.Region && s.cfg.StrictRegion:
		return s3err.New(s3err.InvalidLocationConstraint).With("LocationConstraint", location)
	case location == "", location == s.cfg.Region, !s.cfg.StrictRegion && validRegion(location):
		return nil
	case !validRegion(location):
		return s3err.New(s3err.InvalidLocationConstraint).With("LocationConstraint", location)
	}
	return s3err.Newf(s3err.IllegalLocationConstraint,
		"The %s location constraint is incompatible for the region specific endpoint this request was sent to.",
		location)
}

func validRegion(name string) bool {
	if len(name) > 64 {
		return false
	}
	for i := range len(name) {
		c := name[i]
		if !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_') {
			return false
		}
	}
	return true
}

// deleteBucket handles DELETE /bucket
func deleteBucket(r *request) (*response, error) {
	if err := r.srv.objects.Buckets.DeleteBucket(r.ctx, r.who, r.bucket); err != nil {
		return nil, err
	}
	return r.noContent(), nil
}

// headBucket handles HEAD /bucket
func headBucket(r *request) (*response, error) {
	b, err := r.authorize()
	if err != nil {
		return nil, err
	}
	resp := r.ok()
	resp.set("x-amz-bucket-region", r.srv.regionOf(&b))
	resp.set("x-amz-bucket-arn", bucketARN(r.bucket))
	resp.set("x-amz-access-point-alias", "false")
	resp.set("Content-Type", xmlType)
	return resp, nil
}

// regionOf returns the region that responses show for a bucket.
func (s *Server) regionOf(b *object.Bucket) string {
	if b.Region == "" {
		return s.cfg.Region
	}
	return b.Region
}

// getBucketLocation handles GET /bucket?location. For us-east-1 the location is empty.
func getBucketLocation(r *request) (*response, error) {
	b, err := r.authorize()
	if err != nil {
		return nil, err
	}
	region := r.srv.regionOf(&b)
	if region == defaultRegion {
		region = ""
	}
	resp := r.ok()
	body := append([]byte(nil), s3xml.Header...)
	body = append(body, `<LocationConstraint xmlns="`+s3xml.Namespace+`">`...)
	body = s3xml.AppendText(body, region)
	resp.xml = append(body, "</LocationConstraint>"...)
	return resp, nil
}

// checkExpectedOwner returns an error if the bucket belongs to another account than the header names.
func (s *Server) checkExpectedOwner(r *request, bucket, header string) error {
	want := r.header(header)
	// Skip unimplemented operations, which have no handler, and CreateBucket, whose bucket has no owner yet.
	if want == "" || bucket == "" || r.op.handler == nil || r.op.name == "CreateBucket" {
		return nil
	}
	// This compatibility option also accepts the owner's canonical ID.
	anyID := s.cfg.Dialect.ExpectedOwnerAnyID
	if !anyID && (len(want) != 12 || strings.Trim(want, "0123456789") != "") {
		return s3err.Newf(s3err.InvalidBucketOwner,
			"The value of the expected bucket owner parameter must be an AWS Account ID... [%s]", want)
	}
	owner, err := s.objects.Buckets.Owner(r.ctx, bucket)
	if err != nil {
		return err
	}
	if owner.AccountID != want && (!anyID || owner.CanonicalID != want) {
		return s3err.New(s3err.AccessDenied).WithStatus(http.StatusForbidden)
	}
	return nil
}

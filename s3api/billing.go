package s3api

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// getBucketRequestPayment handles GET /bucket?requestPayment
func getBucketRequestPayment(r *request) (*response, error) {
	payer, err := r.srv.objects.Configs.Payer(r.ctx, r.who, r.bucket)
	if err != nil {
		return nil, err
	}
	x := s3xml.New("RequestPaymentConfiguration", 256)
	x.Text("Payer", payer)
	resp := r.ok()
	resp.xml = x.Bytes()
	return resp, nil
}

// putBucketRequestPayment handles PUT /bucket?requestPayment
func putBucketRequestPayment(r *request) (*response, error) {
	// group, required and leaf build the body's XML schema. A leaf lists its allowed values.
	n, err := r.readNode(group("RequestPaymentConfiguration", required(leaf("Payer", "Requester", "BucketOwner"))))
	if err != nil {
		return nil, err
	}
	if err := r.srv.objects.Configs.PutBucketConfig(r.ctx, r.who, r.bucket, object.ConfigPayment,
		[]byte(n.Text("Payer"))); err != nil {
		return nil, err
	}
	return r.ok(), nil
}

// checkPayer enforces requester pays. If another account than the owner's sends a request without the header that
// accepts the charges, it returns an error.
func (r *request) checkPayer() error {
	// POST forms are checked by their handler, after authentication. Preflight requests have no caller.
	if r.bucket == "" || r.op.auth != byRequest {
		return nil
	}
	return r.acceptsCharges(r.header)
}

// acceptsCharges is checkPayer for an authenticated request. field returns a header, or a field of a form.
func (r *request) acceptsCharges(field func(string) string) error {
	owner, pays := r.srv.objects.Configs.RequesterPays(r.ctx, r.bucket)
	if !pays || r.who.AccountID == owner {
		return nil
	}
	if r.who.Anonymous || !strings.EqualFold(field("x-amz-request-payer"), "requester") {
		return s3err.New(s3err.AccessDenied)
	}
	// The response then gets x-amz-request-charged.
	r.charged = true
	return nil
}

// getBucketAccelerate handles GET /bucket?accelerate
func getBucketAccelerate(r *request) (*response, error) {
	status, err := r.srv.objects.Configs.Acceleration(r.ctx, r.who, r.bucket)
	if err != nil {
		return nil, err
	}
	x := s3xml.New("AccelerateConfiguration", 256)
	x.Optional("Status", status)
	resp := r.ok()
	resp.xml = x.Bytes()
	return resp, nil
}

// putBucketAccelerate handles PUT /bucket?accelerate
func putBucketAccelerate(r *request) (*response, error) {
	if strings.Contains(r.bucket, ".") {
		return nil, s3err.Newf(s3err.InvalidRequest,
			"S3 Transfer Acceleration is not supported for buckets with periods (.) in their names")
	}
	n, err := r.readNode(group("AccelerateConfiguration", required(leaf("Status", "Enabled", "Suspended"))))
	if err != nil {
		return nil, err
	}
	if err := r.srv.objects.Configs.PutAcceleration(r.ctx, r.who, r.bucket, n.Text("Status")); err != nil {
		return nil, err
	}
	return r.ok(), nil
}

// getObjectTorrent handles GET /bucket/key?torrent. Amazon no longer supports torrents, and does not document the
// response. This server responds that the object has none.
func getObjectTorrent(r *request) (*response, error) {
	if _, err := r.authorize(); err != nil {
		return nil, err
	}
	return nil, s3err.New(s3err.NoSuchKey)
}

// directoryBucketsOnly responds to operations on directory buckets, which this server does not have.
func directoryBucketsOnly(r *request) (*response, error) {
	if _, err := r.authorize(); err != nil {
		return nil, err
	}
	return nil, s3err.New(s3err.MethodNotAllowed)
}

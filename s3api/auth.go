package s3api

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// authenticate verifies the signature in the headers or the query of r, and sets its principal. Without a signature the
// request is anonymous.
func (s *Server) authenticate(r *request) error {
	signed := sigv4.Request{
		Method: r.method, RawPath: r.rawPath, Query: r.query, Host: r.host, Headers: r.headers, Now: r.start,
		HostBucket: r.hostBucket,
	}
	auth, err := s.verifier.Parse(&signed)
	if err != nil {
		return err
	}
	r.auth = auth
	if !auth.Signed() {
		r.identify(iam.Anonymous())
		return nil
	}
	if err := r.checkSigned(auth.Scheme); err != nil {
		return err
	}
	cred, err := s.credential(r.ctx, &auth, r.start)
	if err != nil {
		return err
	}
	r.verified, err = s.verifier.Verify(&signed, &auth, cred.Secret.Reveal())
	// The Eucalyptus service prefix was stripped from the path, but the client may have signed it.
	if err != nil && r.maySignServicePath() {
		signed.RawPath = r.servicePath + r.rawPath
		r.verified, err = s.verifier.Verify(&signed, &auth, cred.Secret.Reveal())
	}
	if err != nil {
		return err
	}
	r.identify(cred.Principal)
	httpd.TrackCredentials(r.fctx, s.iam.Live(&cred))
	if r.verified.Presigned {
		r.promotePresignedQuery()
	}
	return nil
}

// credential returns the credential of the access key in auth, after checking its session token.
func (s *Server) credential(ctx context.Context, auth *sigv4.Auth, now time.Time) (iam.Credential, error) {
	cred, err := s.iam.Credential(ctx, auth.AccessKeyID, auth.SecurityToken, now)
	switch {
	case errors.Is(err, iam.ErrToken):
		return cred, s3err.New(s3err.InvalidToken).With("Token-0", auth.SecurityToken)
	case errors.Is(err, iam.ErrExpired):
		return cred, s3err.New(s3err.ExpiredToken).With("Token-0", auth.SecurityToken)
	}
	return cred, err
}

// promotePresignedQuery adds the x-amz-* parameters and the conditions of a presigned URL to the headers. SDKs move
// headers into the query when they presign a URL, and for S3 they have the same meaning there. The signature covers
// them. If the request has the same header, that one is used.
func (r *request) promotePresignedQuery() {
	sent := len(r.headers)
	for _, p := range r.query {
		if r.standsForHeader(strings.ToLower(p.Name)) {
			r.headers = sigv4.Join(r.headers, sent, sigv4.Field{Name: p.Name, Value: p.Value})
		}
	}
}

// standsForHeader reports whether a parameter of a presigned URL has the meaning of the header with that name. name is
// in lower case.
func (r *request) standsForHeader(name string) bool {
	switch name {
	case "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-expires", "x-amz-signedheaders", "x-amz-signature",
		"x-amz-security-token", "x-amz-content-sha256",
		customerPrefix + "key", sourceCustomerPrefix + "key": // secrets must not be in URLs
		return false
	case hdrSDKAlgorithm: // only meaningful together with a checksum value
		return false
	case "if-match", "if-none-match":
		return true
	case "content-md5", "content-type":
		return r.verified.Version == 2 // only SigV2 signs them
	}
	// SDKs presign the checksum of an empty body, because they do not have the body yet. S3 uses only checksums that
	// are sent as headers.
	return strings.HasPrefix(name, "x-amz-") && checksum.FromHeader(name) == checksum.None
}

// checkSigned returns an error if parts of the request that matter are not covered by the signature: the operation with
// Version 2, or the order of repeated parameters with Version 4.
func (r *request) checkSigned(scheme sigv4.Scheme) error {
	switch scheme {
	case sigv4.V2Header, sigv4.V2Presigned:
		// A URL for DeletePublicAccessBlock, without its parameter, has the same signature as one for DeleteBucket.
		if !r.op.signedByV2() || scheme == sigv4.V2Presigned && r.op.name == "DeleteBucket" {
			return s3err.Newf(s3err.InvalidRequest,
				"The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.")
		}
	case sigv4.V4Header, sigv4.V4Presigned:
		// onControl means a request to the S3 Control tagging API.
		if r.level() == onControl {
			return nil // tagKeys is a list, which may repeat
		}
		for i := range r.query {
			p := &r.query[i]
			if first, _ := r.query.lookup(p.Name); first != p.Value {
				return s3err.Argument(p.Name, p.Value, "The parameter "+p.Name+" has more than one value")
			}
		}
	}
	return nil
}

// verifyMFA consumes the code in the header x-amz-mfa, if the request has that header.
func (r *request) verifyMFA() error {
	if !r.hasHeader("x-amz-mfa") {
		return nil
	}
	if err := r.origin.RefuseIfExposed("The header x-amz-mfa"); err != nil {
		return err
	}
	serial, code, _ := strings.Cut(r.header("x-amz-mfa"), " ")
	err := r.srv.iam.MFA.Verify(r.ctx, &r.who, iam.Code{Serial: serial, Token: iam.NewSecret(code)})
	r.who.SentCode = err == nil
	return err
}

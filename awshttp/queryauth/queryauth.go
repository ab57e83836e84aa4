// Package queryauth authenticates requests of the Query and JSON protocols, for all services but S3.
//
// The principal that it returns has signed the request for this service, including every parameter. The signature is in
// the header (SigV4), or in the query or the form (SigV4 and SigV2). Errors are those of core/base/sigv4 and
// core/identity/iam, [ErrUnsigned] and [Mismatch]; the front ends convert them to error codes.
package queryauth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// ErrUnsigned means that the request is not signed.
var ErrUnsigned = errors.New("queryauth: the request is not signed")

// Mismatch is the error for a valid signature that has the wrong scope or does not cover the request. Its message is
// for the client.
type Mismatch struct {
	Message      string
	OtherService bool // the signature was made for another service
}

// Error returns the message.
func (m *Mismatch) Error() string { return m.Message }

// Authenticator authenticates requests.
type Authenticator struct {
	iam      *iam.Service
	verifier *sigv4.Verifier
	service  string
}

// New returns an Authenticator for the service with a signing name. It sets the protocol in c.
func New(s *iam.Service, c sigv4.Config, service string) (*Authenticator, error) {
	c.Protocol = sigv4.Query
	v, err := sigv4.New(c)
	return &Authenticator{s, v, service}, err
}

// Body is a request body.
type Body struct {
	Text string
	Kind BodyKind
}

// BodyKind describes what a body holds.
type BodyKind uint8

// The kinds of bodies.
const (
	Document BodyKind = iota // parameters, which must be signed
	Form                     // parameters, which must be signed and may include the signature
	Data                     // payload data; AWS clients sign a checksum header instead of the body
)

// Caller identifies the signer of a request.
type Caller struct {
	iam.Principal
	Scheme    string // how the request was signed; also set with an error
	signature sigv4.Verified
}

// Signed reports whether the signature covers a header.
func (c *Caller) Signed(header string) bool { return c.signature.Signed(strings.ToLower(header)) }

// Parts returns the path and the query of the request line, still encoded.
func Parts(fctx *fasthttp.RequestCtx) (path, rawQuery string) {
	path, rawQuery, _ = strings.Cut(string(fctx.Request.Header.RequestURI()), "?")
	if !strings.HasPrefix(path, "/") { // proxies send an absolute URL
		if _, rest, ok := strings.Cut(path, "://"); ok {
			path = "/"
			if i := strings.IndexByte(rest, '/'); i >= 0 {
				path = rest[i:]
			}
		}
	}
	return path, rawQuery
}

// Who verifies the signature of a request with the given body and returns the caller.
func (a *Authenticator) Who(
	ctx context.Context, fctx *fasthttp.RequestCtx, body Body, now time.Time,
) (who Caller, err error) {
	path, rawQuery := Parts(fctx)
	h := &fctx.Request.Header
	sum := sha256.Sum256([]byte(body.Text))
	params, _ := sigv4.ParseQuery(nil, rawQuery, math.MaxInt) // no limit, because the size of the headers is limited
	r := sigv4.Request{
		Method: string(fctx.Method()), RawPath: path, Query: params, Host: string(h.Peek("Host")),
		Headers: fields(string(h.RawHeaders())), Now: now, BodySHA256: hex.EncodeToString(sum[:]),
	}
	if body.Kind == Form {
		r.Form = body.Text
	}
	auth, err := a.verifier.Parse(&r)
	if err != nil {
		// The router does not read the body if the key is unknown or has expired. Report that cause, rather than the
		// resulting body hash mismatch.
		return who, cmp.Or(a.CheckKey(ctx, fctx, now), err)
	}
	who.Scheme = auth.Scheme.String()
	if !auth.Signed() {
		return who, ErrUnsigned
	}
	cred, err := a.iam.Credential(ctx, auth.AccessKeyID, auth.SecurityToken, now)
	if err != nil {
		return who, err
	}
	signature, err := a.verifier.Verify(&r, &auth, cred.Secret.Reveal())
	switch {
	case err != nil:
		return who, err
	case auth.Scheme == sigv4.V2Query: // has no scope, but covers the path and all parameters, which name the service
	case signature.Service != a.service && !(body.Kind == Form && derivedFromHostname(signature.Service, r.Host)):
		return who, &Mismatch{"Credential should be scoped to correct service: '" + a.service + "'.", true}
	case body.Text != "" && body.Kind != Data && signature.PayloadHash != r.BodySHA256:
		return who, &Mismatch{Message: "The signature must cover the body of the request."}
	}
	who.Principal, who.signature = cred.Principal, signature
	return who, nil
}

// derivedFromHostname reports whether a signing name is the one that boto 2 derives: the first label of the endpoint's
// host name. Requests signed for this server's other services never get here, because the router sends them to those
// services.
func derivedFromHostname(service, host string) bool {
	label, _, _ := strings.Cut(host, ".")
	withoutPort, _, _ := strings.Cut(label, ":")
	return service != "s3" && (service == label || service == withoutPort)
}

// CheckKey returns an error if the access key in the header or the query of a request does not exist. It does not need
// the body. Who checks everything else.
func (a *Authenticator) CheckKey(ctx context.Context, fctx *fasthttp.RequestCtx, now time.Time) error {
	path, rawQuery := Parts(fctx)
	h := &fctx.Request.Header
	hash := string(h.Peek("X-Amz-Content-Sha256")) // the client's claim, which cannot be checked yet
	if hash == "" {
		hash = sigv4.UnsignedPayload
	}
	params, _ := sigv4.ParseQuery(nil, rawQuery, math.MaxInt) // no limit, because the size of the headers is limited
	auth, err := a.verifier.Parse(&sigv4.Request{
		Method: string(fctx.Method()), RawPath: path, Query: params, Host: string(h.Peek("Host")),
		Headers: fields(string(h.RawHeaders())), Now: now, BodySHA256: hash,
	})
	// There is no key to check. Who reports malformed and missing signatures.
	if err != nil || !auth.Signed() {
		return nil
	}
	_, err = a.iam.Credential(ctx, auth.AccessKeyID, auth.SecurityToken, now)
	return err
}

// fields returns the header fields in the order and spelling of the request. fasthttp has checked that they are well
// formed.
func fields(raw string) []sigv4.Field {
	list := make([]sigv4.Field, 0, 16)
	for raw != "" {
		var line string
		line, raw, _ = strings.Cut(raw, "\n")
		line = strings.TrimSuffix(line, "\r")
		if line == "" {
			continue
		}
		// Leading whitespace continues the previous field (obsolete line folding).
		if line[0] == ' ' || line[0] == '\t' {
			if n := len(list); n > 0 {
				list[n-1].Value += " " + strings.Trim(line, " \t")
			}
			continue
		}
		name, value, _ := strings.Cut(line, ":")
		list = append(list, sigv4.Field{Name: strings.TrimRight(name, " \t"), Value: strings.Trim(value, " \t")})
	}
	return list
}

// Why returns the suffix of AWS's access denied message for a denial from core/identity/iam. It says whether a policy
// denies the action or none allows it.
func Why(err error, action string) string {
	return cmp.Or(iam.DenialOf(err), &iam.Denial{Action: action, By: "identity-based policy"}).ForCaller().Why()
}

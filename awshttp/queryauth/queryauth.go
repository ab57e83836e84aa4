// Package queryauth authenticates requests of the Query protocol, for EC2, STS and IAM.
//
// The principal that it returns has signed the request, including the body. The signature is in the header (SigV4), or
// in the query or the form (SigV4 and SigV2). It may name any region and service. Errors are those of core/sigv4 and
// core/iam, and [ErrUnsigned]; the front ends convert them to error codes.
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

	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/sigv4"
)

// ErrUnsigned means that the request is not signed.
var ErrUnsigned = errors.New("queryauth: the request is not signed")

// Authenticator authenticates requests.
type Authenticator struct {
	iam      *iam.Service
	verifier *sigv4.Verifier
}

// New returns an Authenticator. It sets the protocol in c.
func New(s *iam.Service, c sigv4.Config) (*Authenticator, error) {
	c.Protocol = sigv4.Query
	v, err := sigv4.New(c)
	return &Authenticator{s, v}, err
}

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

// Who verifies the signature of a request with the given body and returns the caller. scheme says how the request was
// signed, also if there is an error.
func (a *Authenticator) Who(
	ctx context.Context, fctx *fasthttp.RequestCtx, body string, now time.Time,
) (who iam.Principal, scheme string, err error) {
	path, rawQuery := Parts(fctx)
	h := &fctx.Request.Header
	sum := sha256.Sum256([]byte(body))
	params, _ := sigv4.ParseQuery(nil, rawQuery, math.MaxInt) // no limit, because the size of the headers is limited
	r := sigv4.Request{
		Method: string(fctx.Method()), RawPath: path, Query: params, Host: string(h.Peek("Host")),
		Headers: fields(string(h.RawHeaders())), Now: now, Form: body, BodySHA256: hex.EncodeToString(sum[:]),
	}
	auth, err := a.verifier.Parse(&r)
	if err != nil {
		return who, "", err
	}
	scheme = auth.Scheme.String()
	if !auth.Signed() {
		return who, scheme, ErrUnsigned
	}
	cred, err := a.iam.Credential(ctx, auth.AccessKeyID, auth.SecurityToken, now)
	if err != nil {
		return who, scheme, err
	}
	if _, err := a.verifier.Verify(&r, &auth, cred.Secret.Reveal()); err != nil {
		return who, scheme, err
	}
	return cred.Principal, scheme, nil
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

// Why returns the end of AWS's message for a refusal by core/iam. It says whether a policy denies the action or none
// allows it.
func Why(err error, action string) string {
	return cmp.Or(iam.DenialOf(err), &iam.Denial{Action: action, By: "identity-based policy"}).Why()
}

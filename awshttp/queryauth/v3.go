package queryauth

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
)

const (
	v3Header = "X-Amzn-Authorization"
	v3Scheme = "AWS3-HTTPS"
	v3Skew   = 5 * time.Minute
)

// IsV3 reports whether a request has a Version 3 signature, which boto 2 sends to Route 53.
func IsV3(fctx *fasthttp.RequestCtx) bool {
	return bytes.HasPrefix(fctx.Request.Header.Peek(v3Header), []byte(v3Scheme))
}

// WhoV3 is like Who for a Version 3 signature. That signature covers only the date, so the caller must refuse it if
// others can have read the request.
func (a *Authenticator) WhoV3(ctx context.Context, fctx *fasthttp.RequestCtx, now time.Time) (Caller, error) {
	header := func(name string) string { return string(fctx.Request.Header.Peek(name)) }
	who, given := Caller{Scheme: v3Scheme}, map[string]string{}
	for pair := range strings.SplitSeq(strings.TrimPrefix(header(v3Header), v3Scheme), ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
		given[name] = value
	}
	date := cmp.Or(header("X-Amz-Date"), header("Date"))
	if sent, err := time.Parse(time.RFC1123, date); err != nil || now.Sub(sent).Abs() > v3Skew {
		return who, &Mismatch{Message: "Signature expired: the date must be within five minutes of the server's."}
	}
	cred, err := a.iam.Credential(ctx, given["AWSAccessKeyId"], header("X-Amz-Security-Token"), now)
	if err != nil {
		return who, err
	}
	mac := hmac.New(sha256.New, []byte(cred.Secret.Reveal()))
	mac.Write([]byte(date))
	if !hmac.Equal([]byte(given["Signature"]), base64.StdEncoding.AppendEncode(nil, mac.Sum(nil))) {
		return who, &Mismatch{Message: "The signature is not the HmacSHA256 of the date."}
	}
	who.Principal = cred.Principal
	return who, nil
}

package awshttp

import (
	"bytes"
	"time"

	"github.com/valyala/fasthttp"
)

const (
	// OneRead is how many bytes a Go client reads from a connection at once. It receives smaller responses completely,
	// so the problem that DelayResponse describes cannot affect them.
	OneRead = 3 << 10
	// minResponseDelay is the minimum time between a request and a larger response.
	minResponseDelay = 4 * time.Millisecond
)

// DelayResponse delays large responses to POST requests, because the AWS SDK for Go v2 has a race. It closes the
// request body as soon as the response begins. If net/http has not yet read the end of the body by then, it gets EOF
// from the closed body (WriteTo of safeReadCloser in smithy-go). It takes this for a failed write and closes the
// connection while the client is still reading the response: "use of closed network connection".
//
// Amazon's servers are too far away for this race. On one machine, every third large response was lost. The delay uses
// no CPU time.
func DelayResponse(fctx *fasthttp.RequestCtx, start time.Time) {
	if !fctx.IsPost() || len(fctx.Response.Body()) <= OneRead || !MayBeGoSDK(fctx.UserAgent()) {
		return
	}
	if wait := minResponseDelay - time.Since(start); wait > 0 {
		time.Sleep(wait)
	}
}

// MayBeGoSDK reports whether a client may have the race that DelayResponse describes. AWS SDKs name their language in
// the User-Agent. A client that names none may be a program such as rclone, which uses the Go SDK but overrides the
// header.
func MayBeGoSDK(userAgent []byte) bool {
	_, language, named := bytes.Cut(userAgent, []byte(" lang/"))
	return !named || bytes.HasPrefix(language, []byte("go"))
}

package s3api

import (
	"net/http"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
)

const (
	// oneRead is how many bytes a Go client reads from a connection at once. A response of that size is not affected by
	// the race described at delayResponse.
	oneRead = 3 << 10
	// minResponseDelay is the minimum time between a request with a body and a larger response.
	minResponseDelay = 4 * time.Millisecond
)

// delayResponse waits before a large response to a request with a body, or one of unknown size (-1). Such responses are
// those of DeleteObjects, of SelectObjectContent, and of completions that take long.
//
// It avoids a race in clients with the AWS SDK for Go v2. The SDK closes a request body when the response begins. If
// net/http has not read the end of the body by then, it gets an unexpected EOF, treats it as a failed write, and closes
// the connection while the response is still being read ("use of closed network connection"). Responses from Amazon
// arrive too late to cause this.
func (r *request) delayResponse(size int) {
	if r.method == http.MethodGet || r.method == http.MethodHead || size >= 0 && size <= oneRead ||
		!awshttp.MayBeGoSDK(r.fctx.UserAgent()) {
		return
	}
	if wait := minResponseDelay - time.Since(r.start); wait > 0 {
		time.Sleep(wait)
	}
}

package httpd

import (
	"strconv"
	"time"

	"github.com/valyala/fasthttp"
)

// SetRetryAfter calls set with the headers that tell a client how long to wait before its next attempt. Without
// x-amz-retry-after, which is in milliseconds, AWS's SDKs use up their attempts within a second. boto3 waits at most
// 5 s. Other clients read Retry-After, which is in seconds.
func SetRetryAfter(d time.Duration, set func(name, value string)) {
	set("Retry-After", strconv.FormatInt(int64((d+time.Second-1)/time.Second), 10))
	set("x-amz-retry-after", strconv.FormatInt(d.Milliseconds(), 10))
}

// adviseRetry adds retry headers to a 503 response. One second is enough, because the request has already waited for a
// leader or a concurrency slot.
func adviseRetry(ctx *fasthttp.RequestCtx) {
	if ctx.Response.StatusCode() == fasthttp.StatusServiceUnavailable {
		SetRetryAfter(time.Second, ctx.Response.Header.Set)
	}
}

package awshttp

import (
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/storage/lock"
)

// ReadinessPath is the path of the readiness probe for load balancers. No bucket can have that name.
const ReadinessPath = "/_aureole/ready"

// readinessAge is how long a result is cached. The probe is unauthenticated, and computing the result may involve calls
// to other nodes.
const readinessAge = 250 * time.Millisecond

// WithReadiness returns a handler that responds to GET and HEAD of ReadinessPath with 200 or 503, and passes all other
// requests to next. The response needs no signature, and so gives no reasons. namesBucket reports whether a host name
// belongs to a bucket, where the path is the key of an object. The handler also serves MinIO's health paths.
func WithReadiness(next fiber.Handler, namesBucket func(host string) bool, ready func() bool) fiber.Handler {
	var mu lock.Mutex
	var isReady bool
	var asked time.Time
	current := func() bool {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(asked) > readinessAge {
			isReady = ready()
			asked = time.Now()
		}
		return isReady
	}
	return func(c *fiber.Ctx) error {
		fctx := c.Context()
		h := &fctx.Request.Header
		// A probe is a GET or HEAD of a health path, without a body, on a host that names no bucket.
		if string(h.RequestURI()) != ReadinessPath && !isMinIOHealthCheck(h) || !fctx.IsGet() && !fctx.IsHead() ||
			h.ContentLength() > 0 || h.ContentLength() == chunked || namesBucket(string(fctx.Host())) {
			return next(c)
		}
		fctx.Response.Header.Set("Cache-Control", "no-store")
		fctx.SetContentType("text/plain")
		if string(h.RequestURI()) == MinIOLivenessPath {
			fctx.SetBodyString("live\n")
		} else if current() {
			fctx.SetBodyString("ready\n")
		} else {
			fctx.SetStatusCode(fasthttp.StatusServiceUnavailable)
			fctx.SetBodyString("not ready\n")
		}
		return nil
	}
}

// chunked is the content length that fasthttp reports for a chunked body.
const chunked = -1

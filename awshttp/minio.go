package awshttp

import (
	"bytes"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
)

// MinIOPage is the page of the documentation that lists what differs from MinIO.
const MinIOPage = "docs/reference/minio.md"

// MinIOLivenessPath is where health checks that were written for MinIO ask whether the process responds.
const MinIOLivenessPath = "/minio/health/live"

// isMinIOHealthCheck reports whether a request is for one of MinIO's health paths. A signed request is not, so that a
// bucket named minio keeps all its keys.
func isMinIOHealthCheck(h *fasthttp.RequestHeader) bool {
	switch string(h.RequestURI()) {
	case MinIOLivenessPath, "/minio/health/ready", "/minio/health/cluster", "/minio/health/cluster/read":
		return len(h.Peek("Authorization")) == 0
	}
	return false
}

// RefuseMinIOAdmin returns a handler that responds to MinIO's admin client with 501 and an error in MinIO's format that
// names MinIOPage. The handler passes all other requests to next, including those of S3 clients for a bucket named
// minio.
func RefuseMinIOAdmin(next fiber.Handler) fiber.Handler {
	return func(c *fiber.Ctx) error {
		fctx := c.Context()
		if h := &fctx.Request.Header; !bytes.HasPrefix(h.RequestURI(), []byte("/minio/")) ||
			!bytes.Contains(h.UserAgent(), []byte("madmin-go/")) {
			return next(c)
		}
		httpd.WillClose(fctx) // the body is not read
		fctx.SetStatusCode(fasthttp.StatusNotImplemented)
		fctx.SetContentType("application/json")
		fctx.SetBodyString(`{"Code":"XAureoleNoMinIOAdmin","Message":"This server is Aureole, which does not have ` +
			`MinIO's admin API. The commands to use instead are in ` + MinIOPage + `"}`)
		return nil
	}
}

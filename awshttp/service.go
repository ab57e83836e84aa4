package awshttp

import (
	"log/slog"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Config holds the dependencies common to all service front ends.
type Config struct {
	IAM          *iam.Service
	Region       string       // region of this server
	StrictRegion bool         // refuse signatures for other regions
	DisableV2    bool         // refuse Version 2 signatures
	RemoteAdmin  bool         // the server's root user may perform admin actions remotely
	Delegation   bool         // with RemoteAdmin, it may also call IAM as any account's root user
	Observer     Observer     // nil means none
	Logger       *slog.Logger // nil discards the log
}

// WithDefaults returns c with an observer and a logger that are not nil.
func (c Config) WithDefaults() Config {
	if c.Observer == nil {
		c.Observer = NoObserver{}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Route describes which requests are for a service. A [Router] compares the fields in this order.
type Route struct {
	SigningName string   // the service in the credential scope of a SigV4 signature: "kms"
	Paths       []string // paths that belong to the service, with everything below them: "/services/compute"
	// UnsignedPaths are like Paths, except on the host name of a bucket, where they are keys of objects.
	UnsignedPaths []string
	Target        string // JSON protocol: the X-Amz-Target prefix, such as "TrentService"
	Version       string // Query protocol: the value of the parameter Version: "2010-05-08"

	// Links are actions of the Query protocol that may come in a URL without a version.
	Links []string

	MaxBody int     // bytes of a request's body; 0 means 1 MiB
	Tagging Tagging // for changes of tags that come by the tagging API; zero if the service has no tags
}

// Any, as the Target or the Version of a [Route], matches the requests of that protocol that no other service claims.
const Any = "*"

// Service is the front end of an AWS service other than S3. Packages queryserver and awsjson implement Service.
type Service interface {
	Route() Route
	// Handle writes the response to a request whose body has been read. incomplete indicates that the body is not
	// whole, because the body was too large or could not be read.
	Handle(fctx *fasthttp.RequestCtx, body []byte, incomplete bool)
	// Throttle writes the service's throttling error, for a request that the server has no memory to read now.
	Throttle(fctx *fasthttp.RequestCtx)
	// Forbid writes the service's error with the status 403, for a request that has not been read.
	Forbid(fctx *fasthttp.RequestCtx, message string)
	// Unavailable writes the service's error with the status 503.
	Unavailable(fctx *fasthttp.RequestCtx, message string)
}

// S3 is the front end that gets all requests that no [Service] claims. Unlike a Service, it streams request bodies.
type S3 interface {
	// Handle reads a request and writes the response.
	Handle(fctx *fasthttp.RequestCtx)
	// Expect returns the status for the headers of a request that waits for "100 Continue".
	Expect(fctx *fasthttp.RequestCtx) int
	// Website reports whether a host name belongs to a bucket's website.
	Website(host string) bool
	// NamesBucket reports whether a host name belongs to a bucket or to its website.
	NamesBucket(host string) bool
	// Unavailable writes S3's error with the status 503.
	Unavailable(fctx *fasthttp.RequestCtx, message string)
}

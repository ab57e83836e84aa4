package s3api

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// Config configures a Server.
type Config struct {
	Objects *object.Service
	IAM     *iam.Service

	Region       string   // region of this server; "" is us-east-1
	StrictRegion bool     // refuse signatures for other regions
	DisableV2    bool     // refuse Version 2 signatures
	Domains      []string // parent domains of virtual-hosted buckets, besides localhost
	ServerNames  []string // host names of the server itself, at which requests are always path-style

	Dialect compat.Dialect // deviations from Amazon's responses; the zero value has none. Objects must have the same

	CustomerKeysNeedTLS bool          // refuse keys of SSE-C over plain HTTP, as Amazon does
	WebsiteDomains      []string      // parent domains of websites
	LogInterval         time.Duration // time between access log deliveries; 0 is one minute

	Observer awshttp.Observer // may be nil
	Tally    *meter.Tally     // counts requests for the bill; may be nil
	Recorder *metric.Recorder // for the request metrics of buckets; may be nil
	Logger   *slog.Logger

	Limits Limits
	HTTP   httpd.Limits

	HTTPClients *httpd.Clients // shared with other servers; nil creates one with the limits in HTTP
}

// Limits limits the resources that requests can use. Fields that are zero have defaults.
type Limits struct {
	XMLBody int64 // maximum size of an XML document; 0 is 1 MiB
	// Documents is the memory budget, in bytes, for large XML and JSON bodies across all accounts; 0 is 128 MiB.
	Documents int64
	// maximum size of a DeleteObjects; 0 is 8 MiB: 1,000 keys of 1,024 bytes, all of them escaped
	DeleteBody   int64
	CompleteBody int64 // maximum size of a CompleteMultipartUpload; 0 is 4 MiB: 10,000 parts with checksums
	PostFields   int64 // maximum size of the fields before the file in a POST form; 0 is 20 KiB, as in S3
	// concurrent SelectObjectContent requests, of which a quarter may be anonymous; 0 is 32
	Selects     int
	UnknownTime time.Duration // timeout for the body of an anonymous form or document; 0 is one minute
	// how long a copy or completion may take before the response begins with whitespace; 0 is 5 s
	KeepAliveAfter time.Duration
	Heartbeat      time.Duration // interval of further whitespace; 0 is 5 s
}

func (l Limits) withDefaults() Limits {
	set := func(p *int64, v int64) {
		if *p == 0 {
			*p = v
		}
	}
	set(&l.XMLBody, 1<<20)
	set(&l.Documents, 128<<20)
	set(&l.DeleteBody, 8<<20)
	set(&l.CompleteBody, 4<<20)
	set(&l.PostFields, 20<<10)
	if l.UnknownTime == 0 {
		l.UnknownTime = time.Minute
	}
	if l.Selects == 0 {
		l.Selects = 32
	}
	if l.KeepAliveAfter == 0 {
		l.KeepAliveAfter = 5 * time.Second
	}
	if l.Heartbeat == 0 {
		l.Heartbeat = 5 * time.Second
	}
	return l
}

func (c Config) withDefaults() Config {
	c.Limits = c.Limits.withDefaults()
	if c.Region == "" {
		c.Region = defaultRegion
	}
	if c.Observer == nil {
		c.Observer = awshttp.NoObserver{}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// defaultRegion is the region for which GetBucketLocation returns an empty location.
const defaultRegion = "us-east-1"

// Validate returns an error if the configuration cannot work.
func (c Config) Validate() error {
	switch {
	case c.Objects == nil, c.IAM == nil:
		return errors.New("s3api: config: Objects and IAM are needed")
	case c.Limits.XMLBody < 0, c.Limits.DeleteBody < 0, c.Limits.CompleteBody < 0, c.Limits.PostFields < 0,
		c.Limits.Selects < 0, c.Limits.UnknownTime < 0, c.Limits.KeepAliveAfter < 0, c.Limits.Heartbeat < 0:
		return errors.New("s3api: config: negative limit")
	}
	for _, d := range append(c.Domains[:len(c.Domains):len(c.Domains)], c.WebsiteDomains...) {
		if len(cleanDomains([]string{d})) == 0 {
			return fmt.Errorf("s3api: config: domain %q", d)
		}
	}
	return nil
}

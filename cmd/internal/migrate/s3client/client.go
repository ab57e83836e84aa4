// Package s3client sends signed requests to an S3 endpoint, and returns the responses as they are.
//
// A migration needs the exact headers and documents, which the types of an SDK would filter. The endpoint is not
// trusted: headers, documents and idle time are limited, and redirects are not followed. The package does not retry
// requests.
package s3client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/smithy-go/encoding/httpbinding"
	"github.com/aws/smithy-go/logging"
)

const (
	maxHeaders  = 64 << 10
	maxSilence  = 2 * time.Minute
	maxReadTime = 10 * time.Minute // timeout of a whole document
)

// ErrNetwork is wrapped by the errors of connections.
var ErrNetwork = errors.New("the connection has failed")

// ErrNoKeys is wrapped by the error of a LoadConfig that finds no keys.
var ErrNoKeys = errors.New("no keys")

// LoadConfig returns the AWS configuration for an endpoint. Credentials come from the profile, else the given keys,
// else the SDK's default chain. An empty region selects the SDK's default.
func LoadConfig(ctx context.Context, endpoint, profile, region, accessKey, secretKey string) (aws.Config, error) {
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.User != nil || u.RawQuery != "" {
		return aws.Config{}, errors.New(
			"the endpoint must be a URL without credentials, such as https://old.example.com:9000")
	}
	load := []func(*config.LoadOptions) error{
		config.WithLogger(logging.Nop{}), config.WithSharedConfigProfile(profile), config.WithRegion(region),
		config.WithDefaultRegion("us-east-1"), config.WithBaseEndpoint(endpoint),
	}
	if profile == "" && accessKey != "" {
		keys := credentials.NewStaticCredentialsProvider(accessKey, secretKey, "")
		load = append(load, config.WithCredentialsProvider(keys))
	}
	cfg, err := config.LoadDefaultConfig(ctx, load...)
	// The SDK falls back to an EC2 instance role when it finds no other credentials.
	if err == nil && aws.IsCredentialsProvider(cfg.Credentials, (*ec2rolecreds.Provider)(nil)) {
		err = fmt.Errorf("%w for %s were found; name a profile, or set AWS_ACCESS_KEY_ID and "+
			"AWS_SECRET_ACCESS_KEY", ErrNoKeys, endpoint)
	}
	return cfg, err
}

// Client calls one endpoint, using path-style addressing. It is safe for concurrent use.
type Client struct {
	cfg       aws.Config
	signer    *v4.Signer
	transport *http.Transport
}

// New returns a client for a result of LoadConfig. The caller must call Close.
func New(cfg aws.Config) *Client {
	builder, ok := cfg.HTTPClient.(*awshttp.BuildableClient)
	if !ok {
		builder = awshttp.NewBuildableClient()
	}
	t := builder.GetTransport()
	t.DisableCompression = true // an object with Content-Encoding must arrive as it is stored
	t.MaxIdleConns, t.MaxIdleConnsPerHost, t.ReadBufferSize = 0, 256, 16<<10
	t.MaxResponseHeaderBytes, t.ResponseHeaderTimeout = maxHeaders, maxSilence
	return &Client{cfg, v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }), t}
}

// Close closes the idle connections.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// Request is an S3 request.
type Request struct {
	Method string // "" is GET
	Path   string // BUCKET or BUCKET/KEY, not escaped
	Query  url.Values
	Header http.Header
	Body   []byte
}

// Error is a response with a status of 300 or more.
type Error struct {
	Status        int `xml:"-"`
	Code, Message string
}

func (e *Error) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("%s: %s", cmp.Or(e.Code, http.StatusText(e.Status)), e.Message), ": ")
}

// Status returns the status of an *Error, and 0 for any other error.
func Status(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status
	}
	return 0
}

// Do sends a request. The caller closes the response body. An error is an *Error, wraps ErrNetwork, or is about the
// keys.
func (c *Client) Do(ctx context.Context, r Request) (_ *http.Response, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		if err != nil {
			cancel()
		}
	}()
	address := strings.TrimSuffix(*c.cfg.BaseEndpoint, "/") + "/" + httpbinding.EscapePath(r.Path, false)
	req, err := http.NewRequestWithContext(ctx, r.Method, address, bytes.NewReader(r.Body))
	if err != nil {
		return nil, err
	}
	req.URL.RawQuery = r.Query.Encode()
	maps.Copy(req.Header, r.Header)
	if len(r.Body) > 0 {
		sum := md5.Sum(r.Body)
		req.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	sum := sha256.Sum256(r.Body)
	hash := hex.EncodeToString(sum[:])
	req.Header.Set("X-Amz-Content-Sha256", hash)
	req.Header.Set("User-Agent", "aureole-migrate")
	keys, err := c.cfg.Credentials.Retrieve(ctx)
	if err == nil {
		err = c.signer.SignHTTP(ctx, keys, req, hash, "s3", c.cfg.Region, time.Now())
	}
	if err != nil {
		return nil, err
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrNetwork, err)
	}
	resp.Body = &watchedBody{resp.Body, cancel}
	if resp.StatusCode < 300 {
		return resp, nil
	}
	defer resp.Body.Close()
	e := &Error{Status: resp.StatusCode}
	data, _ := io.ReadAll(io.LimitReader(resp.Body, maxHeaders))
	_ = xml.Unmarshal(data, e) // the status is enough
	return nil, e
}

// Read sends a request, and returns a body of at most limit bytes.
func (c *Client) Read(ctx context.Context, r Request, limit int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, maxReadTime)
	defer cancel()
	resp, err := c.Do(ctx, r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, limit+1))
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("the response has more than %d bytes", limit)
	}
	return data, err
}

// watchedBody cancels the request if a read stalls for maxSilence.
type watchedBody struct {
	body   io.ReadCloser
	cancel context.CancelFunc
}

func (b *watchedBody) Read(p []byte) (int, error) {
	defer time.AfterFunc(maxSilence, b.cancel).Stop()
	n, err := b.body.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%w: %v", ErrNetwork, err)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.cancel()
	return b.body.Close()
}

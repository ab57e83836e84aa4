// Package queryclient calls services of the Query protocol, such as EC2 and IAM, at endpoints that are not trusted. It
// limits the size, the depth and the duration of responses and the length of lists, and knows no action. AWS's SDK has
// no such limits. The package also sends plain requests to the REST services beside them.
package queryclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
)

const (
	timeout      = 3 * time.Minute // timeout of a request
	maxTries     = 6
	maxPages     = 1000
	maxListBytes = 64 << 20 // in memory
)

// Params are the parameters of a request. An empty value is not sent, except for a tag value.
type Params map[string]string

// Error is an error response from the service.
type Error struct {
	Code, Message string
	Status        int
}

// Error returns the code and the message.
func (e *Error) Error() string { return e.Code + ": " + e.Message }

// Temporary reports whether the request may succeed later.
func (e *Error) Temporary() bool {
	return e.Status > http.StatusNotImplemented || e.throttled()
}

func (e *Error) throttled() bool {
	return strings.Contains(e.Code, "Throttl") || e.Code == "RequestLimitExceeded" || e.Code == "SlowDown"
}

// Code returns the service's error code in err, or "".
func Code(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

// Client calls one service.
type Client struct {
	Config           aws.Config // BaseEndpoint, Region, Credentials and HTTPClient
	Service, Version string     // "ec2", "2016-11-15"
}

// Static returns the configuration for an endpoint and an access key.
func Static(endpoint, region, accessKey, secretKey string) aws.Config {
	return aws.Config{
		BaseEndpoint: &endpoint, Region: region, HTTPClient: http.DefaultClient,
		Credentials: credentials.NewStaticCredentialsProvider(accessKey, secretKey, ""),
	}
}

// Call performs an action and returns its result element. It fails with ErrMalformed or an error from [Client.Open].
func (c *Client) Call(ctx context.Context, action string, p Params) (*Node, error) {
	form := url.Values{"Action": {action}, "Version": {c.Version}}
	for name, value := range p {
		if value != "" || strings.HasSuffix(name, ".1.Value") {
			form.Set(name, value)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := c.Open(ctx, http.MethodPost, "", Params{"Content-Type": "application/x-www-form-urlencoded"},
		[]byte(form.Encode()))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", action, err)
	}
	defer response.Body.Close()
	n, err := Parse(response.Body)
	if err != nil || !strings.HasPrefix(n.name, action) { // another document must not pass for an empty list
		return nil, fmt.Errorf("%s: %w", action, cmp.Or(err, ErrMalformed))
	}
	return cmp.Or(n.At(action+"Result"), n), nil
}

// List calls a paginated action and returns the items at path from all pages.
func (c *Client) List(ctx context.Context, action, path string, p Params) (all []*Node, err error) {
	page := Params{}
	maps.Copy(page, p)
	for pages, size := 0, 0; pages < maxPages && size < maxListBytes; pages++ {
		n, err := c.Call(ctx, action, page)
		if err != nil {
			return nil, err
		}
		all, size = append(all, n.List(path)...), size+n.size()
		// IAM pages with IsTruncated and Marker; the other services use a token.
		if page["NextToken"] = cmp.Or(n.Text("nextToken"), n.Text("NextToken")); n.Is("IsTruncated") {
			page["Marker"] = n.Text("Marker")
		} else if page["NextToken"] == "" {
			return all, nil
		}
	}
	return nil, fmt.Errorf("%s: %w", action, ErrMalformed)
}

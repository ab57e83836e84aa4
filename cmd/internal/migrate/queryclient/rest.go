package queryclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/controller"
)

// Open signs and sends a request, and returns a successful response, whose body the caller must close. path is escaped,
// and may have a query. Only a throttled request is repeated, since any other may have had its effect. The error is an
// *Error or that of the connection.
func (c *Client) Open(ctx context.Context, method, path string, header Params, body []byte) (*http.Response, error) {
	for try := 1; ; try++ {
		response, err := c.send(ctx, method, path, header, body)
		if err != nil || response.StatusCode < http.StatusMultipleChoices {
			return response, err
		}
		if e := parseError(response); !e.throttled() || try == maxTries {
			return nil, e
		}
		if !controller.Sleep(ctx, 200*time.Millisecond<<try) {
			return nil, ctx.Err()
		}
	}
}

// Fetch is like Open, and returns the first limit bytes of the body.
func (c *Client) Fetch(
	ctx context.Context, method, path string, header Params, body []byte, limit int64,
) ([]byte, http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := c.Open(ctx, method, path, header, body)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(io.LimitReader(response.Body, limit))
	return data, response.Header, err
}

// parseError reads an error in XML or JSON, and closes the response.
func parseError(response *http.Response) *Error {
	defer response.Body.Close()
	// If the body cannot be parsed, fall back to the HTTP status.
	text, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	n, _ := Parse(bytes.NewReader(text))
	var fromJSON struct{ Message string }
	_ = json.Unmarshal(text, &fromJSON)
	n = cmp.Or(n.At("Errors/Error"), n.At("Error"), n)
	exception, _, _ := strings.Cut(response.Header.Get("X-Amzn-Errortype"), ":")
	return &Error{
		Code: cmp.Or(n.Text("Code"), exception, response.Status), Message: cmp.Or(n.Text("Message"), fromJSON.Message),
		Status: response.StatusCode,
	}
}

func (c *Client) send(ctx context.Context, method, path string, header Params, body []byte) (*http.Response, error) {
	target := *c.Config.BaseEndpoint
	if path != "" {
		target = strings.TrimSuffix(target, "/") + path
	}
	r, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	for name, value := range header {
		r.Header.Set(name, value)
	}
	if err := c.sign(r, body); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	silence := time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	response, err := c.Config.HTTPClient.Do(r.WithContext(ctx))
	silence.Stop()
	if err != nil {
		cancel(nil)
		return nil, err
	}
	response.Body = &watchedBody{response.Body, silence, cancel}
	return response, nil
}

// watchedBody fails if a read takes too long.
type watchedBody struct {
	io.ReadCloser
	silence *time.Timer
	cancel  context.CancelCauseFunc
}

func (b *watchedBody) Read(p []byte) (int, error) {
	b.silence.Reset(timeout)
	defer b.silence.Stop()
	return b.ReadCloser.Read(p)
}

func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}

// sign signs r with Signature Version 4. For Eucalyptus's S3 service path it signs a plain GET with Version 2, as
// euca2ools does.
func (c *Client) sign(r *http.Request, body []byte) error {
	keys, err := c.Config.Credentials.Retrieve(r.Context())
	if err != nil {
		return err
	}
	if service, resource := compat.CutServicePath(r.URL.EscapedPath()); service != "" {
		r.Header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
		if keys.SessionToken != "" {
			r.Header.Set("X-Amz-Security-Token", keys.SessionToken)
			resource = "x-amz-security-token:" + keys.SessionToken + "\n" + resource
		}
		mac := hmac.New(sha1.New, []byte(keys.SecretAccessKey))
		fmt.Fprintf(mac, "%s\n\n\n%s\n%s", r.Method, r.Header.Get("Date"), resource)
		r.Header.Set("Authorization", "AWS "+keys.AccessKeyID+":"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
		return nil
	}
	hash, isS3 := fmt.Sprintf("%x", sha256.Sum256(body)), c.Service == "s3"
	if isS3 {
		r.Header.Set("X-Amz-Content-Sha256", hash)
	}
	return v4.NewSigner().SignHTTP(r.Context(), keys, r, hash, c.Service, c.Config.Region, time.Now(),
		func(o *v4.SignerOptions) { o.DisableURIPathEscaping = isS3 })
}

package remote

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// sign signs a request with a body for a service.
func (c *Client) sign(r *http.Request, service string, body []byte) error {
	keys, err := c.credentials.Retrieve(r.Context())
	if err != nil {
		return fmt.Errorf(
			"no credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE (%v)",
			err)
	}
	hash := fmt.Sprintf("%x", sha256.Sum256(body))
	return v4.NewSigner().SignHTTP(r.Context(), keys, r, hash, service, c.region, time.Now())
}

// Endpoint returns the URL of the server.
func (c *Client) Endpoint() string { return c.endpoint.String() }

// Config returns the endpoint, the region, the keys and the HTTP client, for other clients.
func (c *Client) Config() aws.Config {
	return aws.Config{BaseEndpoint: new(c.Endpoint()), Region: c.region, Credentials: c.credentials, HTTPClient: c.http}
}

// Service signs and sends the requests for one service.
type Service struct {
	client      *Client
	signingName string
}

// Service returns the sender for the service with a signing name.
func (c *Client) Service(signingName string) *Service { return &Service{c, signingName} }

// Do signs and sends a request. It reads the whole body into memory.
func (s *Service) Do(r *http.Request) (response *http.Response, err error) {
	var body []byte
	if r.Body != nil {
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	}
	if err := s.client.sign(r, s.signingName, body); err != nil {
		return nil, err
	}
	if response, err = s.client.http.Do(r); err != nil {
		return nil, s.client.failure(nil, err)
	}
	return response, nil
}

// CloseIdleConnections closes the connections that no request uses.
func (s *Service) CloseIdleConnections() { s.client.http.CloseIdleConnections() }

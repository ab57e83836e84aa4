package remote

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// SignInLink returns a single-use link that signs the caller in to the console.
func (c *Client) SignInLink(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	address := c.endpoint.JoinPath("/_aureole/signin/links").String()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, address, nil)
	if err != nil {
		return "", err
	}
	if err := c.sign(r, "signin", nil); err != nil {
		return "", err
	}
	response, err := c.http.Do(r)
	if err != nil {
		return "", c.failure(nil, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", c.failure(response, nil)
	}
	var link struct{ SecretURL string }
	if err := json.NewDecoder(io.LimitReader(response.Body, maxResponse)).Decode(&link); err != nil {
		return "", fmt.Errorf("the response of %s: %v", c.endpoint.Redacted(), err)
	}
	return link.SecretURL, nil
}

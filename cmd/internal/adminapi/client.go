package adminapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// Client calls the admin API of a running server.
type Client struct {
	base      string // prefix of all URLs
	transport Transport
}

// Transport sends the requests of a Client. *http.Client implements it.
type Transport interface {
	Do(*http.Request) (*http.Response, error)
	CloseIdleConnections()
}

// NewClient returns a client that uses dial to connect to the socket.
func NewClient(dial func(context.Context) (net.Conn, error)) *Client {
	// Use no proxy from the environment, and do not resolve the host name.
	return NewEndpointClient("http://localhost", &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		// A migration uploads many objects concurrently.
		MaxIdleConnsPerHost: 32, WriteBufferSize: 64 << 10,
	}})
}

// NewEndpointClient returns a client for the public endpoint at the given URL. t must sign the requests for
// SigningName.
func NewEndpointClient(endpoint string, t Transport) *Client {
	return &Client{strings.TrimSuffix(endpoint, "/") + prefix, t}
}

// Close closes idle connections.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// userAgent names the commands in the audit log.
const userAgent = "aureole admin"

// Error is an error response of the server.
type Error struct {
	Status  int
	Message string
}

func (e *Error) Error() string { return e.Message }

// Ring returns the state of the ring, which assigns object data to devices.
func (c *Client) Ring(ctx context.Context) (r Ring, err error) {
	return r, c.call(ctx, http.MethodGet, "ring", nil, &r)
}

// Plan returns the effect that a change would have.
func (c *Client) Plan(ctx context.Context, ch Change) (p Plan, err error) {
	return p, c.call(ctx, http.MethodPost, "ring/plan", ch, &p)
}

// SetCode chooses how large objects are stored: "auto", "off", or an erasure code such as "8+3".
func (c *Client) SetCode(ctx context.Context, code string) (r Ring, err error) {
	return r, c.call(ctx, http.MethodPut, "ring/code", Change{Code: code}, &r)
}

// AddDevice adds a device.
func (c *Client) AddDevice(ctx context.Context, n NewDevice) (d Device, err error) {
	return d, c.call(ctx, http.MethodPost, "ring/devices", n, &d)
}

// ChangeDevice changes a device in the ring.
func (c *Client) ChangeDevice(ctx context.Context, ch Change) (d Device, err error) {
	path := "ring/devices/" + strconv.Itoa(int(ch.ID))
	if ch.Verb == "remove" {
		return d, c.call(ctx, http.MethodDelete, path, nil, &d)
	}
	return d, c.call(ctx, http.MethodPost, path+"/"+ch.Verb, ch, &d)
}

// RunTask runs a task and waits until it has ended.
func (c *Client) RunTask(ctx context.Context, name string) (t TaskResult, err error) {
	return t, c.call(ctx, http.MethodPost, "tasks/"+url.PathEscape(name), nil, &t)
}

func (c *Client) call(ctx context.Context, method, path string, in, out any) error {
	var body io.Reader
	if in != nil {
		data, err := json.Marshal(in)
		if err != nil {
			return err
		}
		body = bytes.NewReader(data)
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, body)
	if err != nil {
		return err
	}
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	return c.do(req, out)
}

// do sends a request and decodes the response into out.
func (c *Client) do(req *http.Request, out any) error {
	resp, err := c.send(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, 64<<20))
	if err != nil {
		return fmt.Errorf("server response: %w", err)
	}
	if out == nil || len(data) == 0 {
		return nil
	}
	if err := json.Unmarshal(data, out); err != nil {
		return fmt.Errorf("server response: %w", err)
	}
	return nil
}

// send sends a request. It returns an *Error for an error response. The caller closes the body.
func (c *Client) send(req *http.Request) (*http.Response, error) {
	req.Header.Set("User-Agent", userAgent)
	resp, err := c.transport.Do(req)
	if err != nil {
		var call *url.Error // it contains the URL, which would only confuse the user
		if errors.As(err, &call) {
			err = call.Err
		}
		return nil, err
	}
	if resp.StatusCode < 300 {
		return resp, nil
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if err != nil {
		return nil, fmt.Errorf("server response: %w", err)
	}
	var f struct {
		failure
		Error string // the message of an older server
	}
	_ = json.Unmarshal(data, &f) // other bodies have no message
	return nil, &Error{Status: resp.StatusCode, Message: cmp.Or(f.Message, f.Error, iamMessage(data),
		fmt.Sprintf("the server responded %s to %s", resp.Status, req.URL.Path))}
}

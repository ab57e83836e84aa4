package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/coder/websocket"
)

const (
	callTimeout = 30 * time.Second
	maxResponse = 64 << 10
)

// Exception is an error response from the server.
type Exception struct {
	Type    string `json:"__type"`
	Message string `json:"message"`
	State   string // state of an instance that is not running
}

func (e *Exception) Error() string { return e.Message + " (" + e.Type + ")" }

// Starting reports whether err may clear once the instance has finished starting.
func Starting(err error) bool {
	e, ok := errors.AsType[*Exception](err)
	return ok && (e.State == "pending" || e.Type == "EC2InstanceUnavailableException")
}

// connectService is the signing name of EC2 Instance Connect.
const connectService = "ec2-instance-connect"

// failure returns the error for a response, or for err if there is no response. It does not wrap err, because the CLI's
// hints for network errors are meant for listeners.
func (c *Client) failure(response *http.Response, err error) error {
	if response == nil {
		return fmt.Errorf("%s cannot be reached: %v", c.endpoint.Redacted(), err)
	}
	e := new(Exception)
	if response.Body == nil || json.NewDecoder(io.LimitReader(response.Body, maxResponse)).Decode(e) != nil ||
		e.Type == "" {
		return fmt.Errorf("%s has responded with %s; is it an endpoint of a current version of Aureole?",
			c.endpoint.Redacted(), response.Status)
	}
	return e
}

// SendKey lets a user of an instance log in with a public key for a minute.
func (c *Client) SendKey(ctx context.Context, instance, user, key string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	body, _ := json.Marshal(map[string]string{"InstanceId": instance, "InstanceOSUser": user, "SSHPublicKey": key})
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoint.JoinPath("/").String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	r.Header.Set("X-Amz-Target", "AWSEC2InstanceConnectService.SendSSHPublicKey")
	if err := c.sign(r, connectService, body); err != nil {
		return err
	}
	response, err := c.http.Do(r)
	if err != nil {
		return c.failure(nil, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return c.failure(response, nil)
	}
	return nil
}

// OpenTunnel connects to a port of an instance.
func (c *Client) OpenTunnel(ctx context.Context, instance string, port int, most time.Duration) (*Stream, error) {
	return c.open(ctx, "openTunnel", url.Values{
		"instanceId": {instance}, "remotePort": {strconv.Itoa(port)},
		"maxTunnelDuration": {strconv.Itoa(int(most / time.Second))},
	})
}

// OpenConsole connects to the serial console of an instance.
func (c *Client) OpenConsole(ctx context.Context, instance string) (*Stream, error) {
	return c.open(ctx, "openSerialConsole", url.Values{"instanceId": {instance}})
}

func (c *Client) open(ctx context.Context, path string, query url.Values) (*Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	address := c.endpoint.JoinPath(path).String() + "?" + query.Encode()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	if err := c.sign(r, connectService, nil); err != nil {
		return nil, err
	}
	ws, response, err := websocket.Dial(ctx, r.URL.String(),
		&websocket.DialOptions{HTTPClient: c.http, HTTPHeader: r.Header, Host: r.Host})
	if err != nil {
		return nil, c.failure(response, err)
	}
	return &Stream{ws}, nil
}

// Stream is a session with a guest. One goroutine may call CopyTo while another writes.
type Stream struct{ ws *websocket.Conn }

// CopyTo writes the guest's bytes to w until the session ends. It returns nil if the guest has ended the session.
func (s *Stream) CopyTo(w io.Writer) error {
	for {
		_, data, err := s.ws.Read(context.Background())
		if closed, ok := errors.AsType[websocket.CloseError](err); ok {
			if closed.Code == websocket.StatusNormalClosure {
				return nil
			}
			return fmt.Errorf("the session has ended: %s", closed.Reason)
		} else if err != nil {
			return fmt.Errorf("the connection to the server was lost: %v", err)
		}
		if _, err := w.Write(data); err != nil {
			return err
		}
	}
}

// Write sends up to 64 KiB to the guest.
func (s *Stream) Write(p []byte) (int, error) {
	if err := s.ws.Write(context.Background(), websocket.MessageBinary, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Close ends the session.
func (s *Stream) Close() error { return s.ws.Close(websocket.StatusNormalClosure, "") }

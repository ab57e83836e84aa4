// Package tenant acts as one account of a server, for tests and benchmarks of what one account does to another. It
// makes calls of all protocols without retries and at little cost to the client, and fills an account with resources.
package tenant

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/integration/wire"
)

// Call is a request to a service.
type Call struct {
	Name    string // for messages and tables
	Service string // signing name
	Request wire.Request
	// Then, if set, returns a call that [Client.Do] makes after this call has succeeded.
	Then func(Body) Call
}

// Query returns a call of the Query protocol. The parameters are formatted as by fmt.Sprintf, and must be escaped.
func Query(service, action, params string, args ...any) Call {
	version := map[string]string{
		"autoscaling": "2011-01-01", "sns": "2010-03-31", "ec2": "2016-11-15", "iam": "2010-05-08", "sts": "2011-06-15",
		"cloudformation": "2010-05-15",
	}[service]
	if v, ok := map[string]string{"elb": "2012-06-01", "elbv2": "2015-12-01"}[service]; ok {
		service, version = "elasticloadbalancing", v
	}
	form := "Action=" + action + "&Version=" + version + "&" + fmt.Sprintf(params, args...)
	c := REST(service, "POST", "/", []byte(strings.TrimSuffix(form, "&")))
	c.Name = service + ":" + action
	c.Request.Set("Content-Type", "application/x-www-form-urlencoded")
	return c
}

// JSON returns a call of the JSON protocol. target is the header X-Amz-Target. The body is formatted as by fmt.Sprintf.
func JSON(service, target, body string, args ...any) Call {
	c := REST(service, "POST", "/", fmt.Appendf(nil, body, args...))
	c.Name = service + ":" + target[strings.LastIndexByte(target, '.')+1:]
	c.Request.Set("Content-Type", "application/x-amz-json-1.1")
	c.Request.Set("X-Amz-Target", target)
	return c
}

// REST returns a call of S3 or of another service whose actions have paths. The path may have a query.
func REST(service, method, path string, body []byte) Call {
	c := Call{Name: service + ":" + method + " " + path, Service: service}
	c.Request = wire.Request{Method: method, Body: body}
	c.Request.Path, c.Request.Query, _ = strings.Cut(path, "?")
	return c
}

// With returns the call with further headers, which are given as names and values.
func (c Call) With(headers ...string) Call {
	c.Request.Headers = slices.Clone(c.Request.Headers)
	for header := range slices.Chunk(headers, 2) {
		c.Request.Set(header[0], header[1])
	}
	return c
}

// Client makes the calls of an account sequentially, over a connection for each service. It is not safe for concurrent
// use.
type Client struct {
	Target wire.Target
	conns  map[string]*wire.Client
}

// Close closes the connections.
func (c *Client) Close() {
	for _, conn := range c.conns {
		conn.Close()
	}
	clear(c.conns)
}

// Send returns the response to a call, whatever its status.
func (c *Client) Send(call Call) (*wire.Reply, error) {
	if c.conns[call.Service] == nil {
		if c.conns == nil {
			c.conns = map[string]*wire.Client{}
		}
		c.conns[call.Service] = &wire.Client{Target: c.Target}
		c.conns[call.Service].Target.Service = call.Service
	}
	call.Request.Headers = append([]wire.Field(nil), call.Request.Headers...) // signing adds headers
	return c.conns[call.Service].Do(&call.Request)
}

// Do returns the response body to a call, or an error unless the call succeeded.
func (c *Client) Do(call Call) (Body, error) {
	reply, err := c.Send(call)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", call.Name, err)
	case reply.Status >= 300:
		return nil, fmt.Errorf("%s: status %d: %.500s", call.Name, reply.Status, reply.Body)
	case call.Then != nil:
		_, err = c.Do(call.Then(reply.Body))
	}
	return reply.Body, err
}

// Body is a document in XML or JSON.
type Body []byte

// Text returns the text of the first element or string field with the given name, or "".
func (b Body) Text(name string) string {
	for _, marks := range [][2]string{{"<" + name + ">", "<"}, {`"` + name + `":"`, `"`}} {
		if _, rest, ok := bytes.Cut(b, []byte(marks[0])); ok {
			text, _, _ := bytes.Cut(rest, []byte(marks[1]))
			return string(text)
		}
	}
	return ""
}

// Texts returns the texts of all elements or string fields with the given name, in the order of the document.
func (b Body) Texts(name string) (all []string) {
	for _, marks := range [][2]string{{"<" + name + ">", "<"}, {`"` + name + `":"`, `"`}} {
		for _, rest := range strings.Split(string(b), marks[0])[1:] {
			text, _, _ := strings.Cut(rest, marks[1])
			all = append(all, text)
		}
	}
	return all
}

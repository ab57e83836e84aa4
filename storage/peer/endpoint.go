package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
)

// Callers describes who may call an Endpoint.
type Callers uint8

// The groups of callers.
const (
	StorageNodes Callers = iota
	AllNodes             // also restricted nodes (see Trusted.Restricted), subject to the Endpoint's Rule
)

// Endpoint is a call with one request and one response, both as JSON. The calling and the serving node use the same
// value, so they agree on the types and on the limit.
type Endpoint[Request, Response any] struct {
	Method  Method
	Callers Callers
	Rule    Rule // its Name and MaxRequest hold for all callers
}

// Caller is the node that has made a call.
type Caller struct {
	ID         string
	Restricted bool
	Address    netip.Addr // from which the node has dialed; not valid for a multiplexed call
}

// Caller returns the other end of a call.
func (c *Conn) Caller() Caller {
	from := Caller{ID: c.nodeID, Restricted: c.Restricted()}
	if c.tls != nil {
		from.Address = ipOf(c.raw.RemoteAddr().String())
	}
	return from
}

// Payload lets a request or a response that embeds it carry bytes after its JSON, without encoding them.
type Payload struct {
	Data []byte `json:"-"`
}

func (p *Payload) payload() *Payload { return p }

type withPayload interface{ payload() *Payload }

// Transport makes a call to a node of its choice.
type Transport func(ctx context.Context, m Method, request []byte) ([]byte, error)

// To returns the Transport to the node with the given id.
func (n *Node) To(id string) Transport {
	return func(ctx context.Context, m Method, request []byte) ([]byte, error) {
		return n.Call(ctx, id, m, request)
	}
}

// Serve registers f as a node's handler for the endpoint.
func (e Endpoint[Request, Response]) Serve(n *Node, f func(context.Context, Caller, *Request) (Response, error)) {
	if e.Callers == AllNodes {
		n.HandleRestricted(e.Method, e.Rule, e.Handler(f))
	} else {
		n.Handle(e.Method, e.Handler(f))
	}
}

// Handler returns the handler that Serve registers.
func (e Endpoint[Request, Response]) Handler(f func(context.Context, Caller, *Request) (Response, error)) Handler {
	return func(ctx context.Context, c *Conn, message []byte) ([]byte, error) {
		var request Request
		if err := e.Rule.checkSize(message); err != nil {
			return nil, err
		}
		if err := decode(message, &request); err != nil {
			return nil, err
		}
		response, err := f(ctx, c.Caller(), &request)
		if err != nil {
			return nil, err
		}
		return encode(&response)
	}
}

// Call calls the endpoint. An error of the handler is a RemoteError, unless the transport wraps it.
func (e Endpoint[Request, Response]) Call(
	ctx context.Context, via Transport, request *Request,
) (response Response, err error) {
	message, err := encode(request)
	if err == nil {
		err = e.Rule.checkSize(message)
	}
	if err == nil {
		message, err = via(ctx, e.Method, message)
	}
	if err == nil {
		err = decode(message, &response)
	}
	return response, err
}

func (r *Rule) checkSize(request []byte) error {
	if len(request) > r.MaxRequest {
		return fmt.Errorf("peer: a request for %q has %d bytes, and may have %d", r.Name, len(request), r.MaxRequest)
	}
	return nil
}

func encode(v any) (Message, error) {
	text, err := json.Marshal(v)
	var data []byte
	if p, ok := v.(withPayload); ok {
		data = p.payload().Data
	}
	return append(make(Message, 0, 4+len(text)+len(data)).Bytes(text), data...), err
}

func decode(message []byte, into any) error {
	d := Decoder{Rest: message}
	if err := json.Unmarshal(d.Bytes(), into); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if p, ok := into.(withPayload); ok {
		p.payload().Data = d.Rest
	}
	return nil
}

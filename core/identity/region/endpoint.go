package region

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
	"strconv"
	"strings"
	"unicode"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// A call is a POST to protocol + name. The bodies of the request and of the response are a JSON document, whose length
// is in a header, and then an optional stream. A response with another status than 200 has a failure as its document.
const (
	protocol      = "/v1/" // changes with every change of a call that an older peer would misread
	accountHeader = "Aureole-Account"
	lengthHeader  = "Aureole-Document-Length"

	maxDocument = 4 << 20
	maxHeader   = 8 << 10
	maxMessage  = 1 << 10
)

// ErrUnavailable is the cause of an error of kind Unavailable: the peer is down, has another version, or no longer
// shares the account. The call may have had its effect.
var ErrUnavailable = errors.New("the paired region is unavailable")

// unavailable returns an unavailability error. It does not wrap the cause, which a caller could mistake for its own
// cancellation or EOF.
func unavailable(cause error) error {
	return &errs.E{Kind: errs.Unavailable, Err: fmt.Errorf("%w: %s", ErrUnavailable, cause.Error())}
}

// explain returns an error as a sentence for the operator.
func explain(err error) string {
	if e, ok := errors.AsType[*errs.E](err); ok && e.Msg != "" {
		return e.Msg
	} else if ok && e.Err != nil {
		return e.Err.Error()
	}
	return err.Error()
}

// Endpoint is a kind of call between the regions. Request and Response are sent as JSON of at most 4 MiB.
type Endpoint[Request, Response any] struct {
	Name    string
	MaxBody int64 // size limit for the stream after the request, and for the stream after the response

	control bool // a control call, which is not tied to an account
}

// Handle sets the function that serves the peer's calls. It must be called before [Service.Serve]. h runs only for an
// account that is shared and open, and must check that every resource is that account's. The stream that h returns may
// be nil. The peer gets the kind, the reason, the message and the resource of an *errs.E.
func (e Endpoint[Request, Response]) Handle(
	s *Service,
	h func(ctx context.Context, account string, in *Request, body io.Reader) (*Response, io.ReadCloser, error),
) {
	if s == nil {
		return
	}
	s.handlers[protocol+e.Name] = handler{
		maxBody: e.MaxBody, control: e.control, newRequest: func() any { return new(Request) },
		serve: func(ctx context.Context, account string, in any, body io.Reader) (any, io.ReadCloser, error) {
			return h(ctx, account, in.(*Request), body)
		},
	}
}

// Call calls the peer for a shared account. body may be nil, and is not read after Call has returned. The error is a
// read error from body, the *errs.E of the peer's handler, or one that wraps [ErrUnavailable].
func (e Endpoint[Request, Response]) Call(
	ctx context.Context, s *Service, account string, in *Request, body io.Reader,
) (*Response, error) {
	out := new(Response)
	stream, err := s.call(ctx, s.currentState().Peer, call{e.Name, account, in, out, body, 0})
	if err != nil {
		return nil, err
	}
	return out, stream.Close()
}

// Open is like Call, for a response with a stream. The caller must close the stream.
func (e Endpoint[Request, Response]) Open(
	ctx context.Context, s *Service, account string, in *Request,
) (*Response, io.ReadCloser, error) {
	out := new(Response)
	stream, err := s.call(ctx, s.currentState().Peer, call{e.Name, account, in, out, nil, e.MaxBody})
	if err != nil {
		return nil, nil, err
	}
	return out, stream, nil
}

// call is a call of an Endpoint without its types.
type call struct {
	name, account string
	in, out       any
	body          io.Reader
	maxStream     int64
}

// failure is the JSON body of an error response.
type failure struct {
	Kind                      errs.Kind
	Reason, Message, Resource string
}

func (s *Service) call(ctx context.Context, to *Site, c call) (_ io.ReadCloser, err error) {
	if to == nil || c.account != "" && !s.currentState().shares(c.account) {
		return nil, unavailable(errNotShared)
	}
	if err := s.checkOriginal(ctx, c.name); err != nil {
		return nil, err
	}
	t := s.link.begin(ctx, c.account)
	response, err := t.send(to, c)
	if err != nil {
		t.end()
		return nil, cmp.Or(ctx.Err(), err)
	}
	body := t.receive(response.Body)
	stream := &responseStream{limit(body, c.maxStream), response.Body, t}
	if response.StatusCode == http.StatusOK {
		if err = readDocument(body, response.Header, c.out); err == nil {
			return stream, nil
		}
	}
	defer stream.Close()
	var f failure
	if err == nil {
		err = readDocument(body, response.Header, &f)
	}
	switch {
	case err != nil:
		return nil, cmp.Or(ctx.Err(), unavailable(err))
	case response.StatusCode == http.StatusServiceUnavailable, f.Kind >= errs.Canceled:
		return nil, unavailable(fmt.Errorf("%s says: %s", to.Name, printable(f.Message)))
	}
	return nil, &errs.E{
		Op: to.Name, Kind: f.Kind, Reason: errs.Reason(errs.Clip(f.Reason)), Msg: printable(f.Message),
		Resource: printable(f.Resource),
	}
}

// send sends a request, and returns when the response begins.
func (t *transfer) send(to *Site, c call) (*http.Response, error) {
	document, err := json.Marshal(c.in)
	if err != nil {
		return nil, fmt.Errorf("region: a request of %s: %w", c.name, err)
	}
	source := &borrowedReader{r: c.body}
	body := t.pace(io.MultiReader(bytes.NewReader(document), source), t.link.sent)
	request, err := http.NewRequestWithContext(t.ctx, http.MethodPost, "https://peer"+protocol+c.name, body)
	if err != nil {
		return nil, err
	}
	if c.body == nil {
		request.ContentLength = int64(len(document))
	}
	request.Header.Set(accountHeader, c.account)
	request.Header.Set(lengthHeader, strconv.Itoa(len(document)))
	response, err := t.link.transportTo(to).RoundTrip(request)
	own := source.release()
	if err != nil {
		// crypto/tls reports an alert from the peer as a "remote error".
		if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
			err = errors.New("the remote server refuses this region: it has cut the pair, or the token has expired")
		}
		return nil, cmp.Or(own, unavailable(err))
	}
	return response, nil
}

// borrowedReader keeps net/http, which sends a body in the background, from reading after the call has returned.
type borrowedReader struct {
	mu  lock.Mutex
	r   io.Reader // nil means empty
	err error
}

// Read implements io.Reader.
func (b *borrowedReader) Read(p []byte) (n int, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.r == nil {
		return 0, io.EOF
	}
	if b.err == nil {
		n, b.err = b.r.Read(p)
	}
	return n, b.err
}

// release blocks further reads, and returns the reader's error, if it has failed.
func (b *borrowedReader) release() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	failure := b.err
	b.err = cmp.Or(failure, io.ErrClosedPipe)
	if errors.Is(failure, io.EOF) {
		return nil
	}
	return failure
}

type responseStream struct {
	io.Reader
	body     io.Closer
	transfer *transfer
}

// Close implements io.Closer.
func (r *responseStream) Close() error {
	defer r.transfer.end()
	return r.body.Close()
}

// limit returns a reader that fails after n bytes.
func limit(r io.Reader, n int64) io.Reader { return http.MaxBytesReader(nil, io.NopCloser(r), n) }

func documentLength(h http.Header) (int64, error) {
	n, err := strconv.ParseInt(h.Get(lengthHeader), 10, 64)
	if err != nil || n < 0 || n > maxDocument {
		return 0, errs.New(errs.TooLarge, "", "A document between regions can have at most %d bytes.", maxDocument)
	}
	return n, nil
}

func readDocument(r io.Reader, h http.Header, into any) error {
	n, err := documentLength(h)
	if err != nil {
		return err
	}
	document := make([]byte, n)
	if _, err := io.ReadFull(r, document); err != nil {
		return errs.Wrap("region.Read", errs.Invalid, err)
	}
	return errs.Wrap("region.Read", errs.Invalid, json.Unmarshal(document, into))
}

// printable makes the peer's text safe for a terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text[:min(len(text), maxMessage)])
}

package queryserver

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
)

// respond writes the response and calls the observer.
func (r *exchange) respond(out Result, err error) {
	defer r.finish()
	res := &r.fctx.Response
	res.Header.SetContentType(r.contentType())
	res.Header.Set("x-amzn-requestid", r.RequestID)
	res.Header.Set("Cache-Control", "no-cache, no-store")
	buf := r.borrowBuffer()
	var failure *queryerr.Error
	buf.bytes, failure = r.render(buf.bytes[:0], out, err)
	res.SetBodyRaw(buf.bytes) // not copied, because nothing else uses the buffer
	res.SetStatusCode(failure.Status)
	output := res.Body()
	asJSON := !r.isEC2() && bytes.HasPrefix(r.fctx.Request.Header.Peek("Accept"), []byte("application/json"))
	if asJSON || r.form != nil && r.form.JSON { // observers get the XML nevertheless
		res.Header.SetContentType("application/json")
		res.SetBodyRaw(r.jsonDocument(out, failure))
	}
	r.compress()
	awshttp.DelayResponse(r.fctx, r.Time)
	r.observe(string(r.fctx.Method()), output, len(res.Body()), failure)
}

// render returns the XML document for a result or an error. failure is never nil: on success it holds only the status
// 200.
func (r *exchange) render(buf []byte, out Result, err error) (document []byte, failure *queryerr.Error) {
	switch {
	case err == nil:
		return r.document(buf, out), &queryerr.Error{Status: fasthttp.StatusOK}
	case r.isEC2():
		failure = queryerr.From(err)
		return failure.AppendXML(buf, r.RequestID), failure
	}
	failure = actionError(err)
	if r.service.BadRequest {
		failure = asBadRequest(*failure)
	}
	return r.errorDocument(failure), failure
}

func (r *exchange) observe(method string, output []byte, bytesOut int, failure *queryerr.Error) {
	e := awshttp.Event{
		Service: r.route.SigningName, Operation: r.Action, RequestID: r.RequestID, Method: method,
		Remote: r.Origin.Addr, UserAgent: r.UserAgent, AccessKey: r.Who.AccessKeyID, Account: r.Who.AccountID,
		Scheme: r.scheme, Status: failure.Status, Code: failure.Code, Err: failure.Cause, BytesIn: int64(r.bytesIn),
		BytesOut: int64(bytesOut), Start: r.Time, Duration: time.Since(r.Time), Principal: &r.Who,
		Message: failure.Message, Output: output,
	}
	if r.decoder != nil {
		e.Input = r.Input()
	}
	if !r.isEC2() {
		e.Operation = r.service.Name + ":" + r.Action
	}
	r.cfg.Observer.Observe(&e)
}

// buffer holds the document of one response at a time.
type buffer struct {
	bytes []byte
	pool  *sync.Pool
}

type bufferKey struct{}

// borrowBuffer returns a buffer that is valid until the response has been written. Then fasthttp calls Close.
func (r *exchange) borrowBuffer() *buffer {
	buf, ok := r.buffers.Get().(*buffer)
	if !ok {
		buf = &buffer{pool: &r.buffers}
	}
	r.fctx.SetUserValue(bufferKey{}, buf)
	return buf
}

func (b *buffer) Close() error {
	if cap(b.bytes) <= maxKeptDocument {
		b.pool.Put(b)
	}
	return nil
}

// contentType returns the type of XML responses. Vault refuses a response of STS whose type has a charset.
func (s *Server) contentType() string {
	if s.isEC2() {
		return "text/xml;charset=UTF-8"
	}
	return "text/xml"
}

// jsonDocument returns a response of the dialect AWS for a client that accepts JSON, as aws-iam-authenticator does.
func (r *exchange) jsonDocument(out Result, e *queryerr.Error) []byte {
	type object = map[string]any
	document := object{
		"Error": object{"Code": e.Code, "Message": e.Message, "Type": faultOf(e)}, "RequestId": r.RequestID,
	}
	if e.Code == "" {
		response := object{"ResponseMetadata": object{"RequestId": r.RequestID}}
		if out != nil {
			response[r.Action+"Result"] = awshttp.Plain(out)
		}
		document = object{r.Action + "Response": response}
	}
	text, _ := json.Marshal(document) // the types of the API models cannot fail
	return text
}

func faultOf(e *queryerr.Error) string {
	if e.Status >= 500 {
		return "Receiver"
	}
	return "Sender"
}

// namespace returns the XML namespace of responses. EC2's contains the API version of the request.
func (r *exchange) namespace() string {
	if r.service.Namespace != "" {
		return r.service.Namespace
	}
	if !r.isEC2() {
		return "https://" + strings.ToLower(r.service.Name) + ".amazonaws.com/doc/" + r.service.Version + "/"
	}
	version := r.service.Version
	if _, err := time.Parse(time.DateOnly, r.Version); err == nil {
		version = r.Version
	}
	return "http://ec2.amazonaws.com/doc/" + version + "/"
}

// document returns the XML document of a successful response.
func (r *exchange) document(buf []byte, out Result) []byte {
	w := queryxml.NewWriter(slices.Grow(buf, 4096))
	if r.isEC2() {
		w.Header()
	}
	w.OpenRoot(r.Action+"Response", r.namespace())
	if r.isEC2() {
		w.Text("requestId", r.RequestID)
		out.EncodeXML(w)
	} else {
		if out != nil {
			w.Open(r.Action + "Result")
			out.EncodeXML(w)
			w.Close(r.Action + "Result")
		}
		w.Open("ResponseMetadata")
		w.Text("RequestId", r.RequestID)
		w.Close("ResponseMetadata")
	}
	w.Close(r.Action + "Response")
	return w.Bytes()
}

// errorDocument returns the XML document of an error in the dialect AWS.
func (r *exchange) errorDocument(e *queryerr.Error) []byte {
	w := queryxml.NewWriter(nil)
	w.OpenRoot("ErrorResponse", r.namespace())
	w.Open("Error")
	w.Text("Type", faultOf(e))
	w.Text("Code", e.Code)
	w.Text("Message", e.Message)
	w.Close("Error")
	w.Text("RequestId", r.RequestID)
	w.Close("ErrorResponse")
	return w.Bytes()
}

const (
	// maxCompressed is the maximum size of responses that are compressed. Larger ones would still exceed
	// awshttp.OneRead.
	maxCompressed = 48 << 10
	// maxKeptDocument is the size of the largest buffer that is used again: a page of 1,000 instances fits.
	maxKeptDocument = 6 << 20
)

// compress compresses a response if the client accepts this and the result is small enough to avoid
// awshttp.DelayResponse. The AWS SDK for Go accepts it: a compressed description of five instances has 2.3 KiB. EC2
// also sends the header Vary with Accept-Encoding.
func (r *exchange) compress() {
	res := &r.fctx.Response
	body := res.Body()
	if len(body) <= awshttp.OneRead {
		return
	}
	res.Header.Set("Vary", "accept-encoding")
	if len(body) > maxCompressed || !r.fctx.Request.Header.HasAcceptEncoding("gzip") {
		return
	}
	packed := r.gzip(body)
	if len(packed) > awshttp.OneRead {
		return
	}
	res.SetBodyRaw(packed)
	res.Header.SetContentEncoding("gzip")
}

// gzip compresses in the calling goroutine. fasthttp's functions would start workers that outlive the server.
func (s *Server) gzip(body []byte) []byte {
	w, ok := s.compressors.Get().(*gzip.Writer)
	if !ok {
		w, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // fails only for an unknown level
	}
	defer s.compressors.Put(w)
	var packed bytes.Buffer
	w.Reset(&packed)
	_, _ = w.Write(body) // a buffer cannot fail
	_ = w.Close()
	return packed.Bytes()
}

// finish calls Request.Finally, at most once.
func (r *exchange) finish() {
	if f := r.Finally; f != nil {
		r.Finally = nil
		f()
	}
}

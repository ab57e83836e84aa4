package awshttp

import (
	"errors"
	"io"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
)

// defaultMaxBody is the maximum size of a request body in bytes, as in AWS, unless the route has its own.
const defaultMaxBody = 1 << 20

// errBusy means that requests of unauthenticated callers use too much memory.
var errBusy = errors.New("awshttp: too many requests are being read")

// bodyTimeout limits the time for receiving a body, because the caller cannot be authenticated before its end.
const bodyTimeout = time.Minute

// readBody reads a request body in the Query or JSON protocol. tooLarge indicates that the body is larger than maxBody,
// and was not read to its end. The error may be errBusy.
func readBody(ctx *fasthttp.RequestCtx, maxBody int) (body []byte, tooLarge bool, err error) {
	length := ctx.Request.Header.ContentLength()
	switch {
	case length > maxBody:
		return nil, true, nil
	case length == 0:
		return nil, false, nil
	}
	var src io.Reader
	for size := 4 << 10; ; size *= 2 { // reserve memory as data arrives, not for the whole announced length
		if !httpd.Hold(ctx, int64(size-cap(body)), bodyTimeout) {
			return nil, false, errBusy
		}
		body = append(make([]byte, 0, size), body...)
		if src == nil {
			src = httpd.BodyStream(ctx)
		}
		n, err := io.ReadFull(src, body[len(body):size])
		body = body[:len(body)+n]
		switch {
		// ReadFull reports a short final read as ErrUnexpectedEOF. That is the normal end if the length is unknown
		// (negative) or reached.
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF) && (length < 0 || len(body) == length):
			return body, len(body) > maxBody, nil
		case err != nil:
			return body, false, err
		case len(body) > maxBody:
			return nil, true, nil
		}
	}
}

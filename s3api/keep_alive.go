package s3api

import (
	"bytes"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// outcome is the result of a slow operation.
type outcome struct {
	resp *response
	err  error
}

// withKeepAlive runs an operation that may take longer than clients and proxies wait for the first byte. If the
// operation ends within Limits.KeepAliveAfter, the response is the usual one. Otherwise status 200 is sent, and
// whitespace keeps the connection alive. The result or the error follows as a document, which is why SDKs check the
// body of these operations for errors.
//
// f runs in another goroutine. It may use the strings of the request, but not fasthttp's context, and must create its
// own response. It continues if the client disconnects.
func (r *request) withKeepAlive(f func() (*response, error)) (*response, error) {
	ended := make(chan outcome, 1)
	progress, done := httpd.WatchWork(r.fctx)
	r.ctx = object.WithProgress(r.ctx, progress)
	r.srv.slow.Add(1)
	go func() {
		defer r.srv.slow.Done()
		defer done()
		var o outcome
		func() {
			defer r.srv.recovered(r, &o.err)
			o.resp, o.err = f()
		}()
		ended <- o
	}()
	keepAlive := time.NewTimer(r.srv.cfg.Limits.KeepAliveAfter)
	defer keepAlive.Stop()
	select {
	case o := <-ended:
		return o.resp, o.err
	case <-keepAlive.C:
	}
	resp := r.ok()
	resp.slow = &slowBody{
		r: r, ended: ended, rest: []byte(s3xml.Header), beat: time.NewTicker(r.srv.cfg.Limits.Heartbeat),
	}
	return resp, nil
}

// slowBody is a response body that begins before its content is known.
type slowBody struct {
	r     *request
	ended chan outcome
	beat  *time.Ticker
	rest  []byte
	last  bool
}

func (b *slowBody) Read(p []byte) (int, error) {
	for len(b.rest) == 0 {
		if b.last {
			return 0, io.EOF
		}
		select {
		case o := <-b.ended:
			b.last = true
			if o.err != nil {
				b.r.failure = b.r.explain(o.err)
				b.rest = b.r.failure.AppendElement(nil, b.r.id, b.r.srv.ids.hostID)
			} else {
				// The XML declaration was already sent, before the whitespace.
				b.rest = bytes.TrimPrefix(o.resp.xml, []byte(s3xml.Header))
			}
		case <-b.beat.C:
			b.rest = []byte{' '}
		}
	}
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

func (b *slowBody) Close() error {
	b.beat.Stop()
	return nil
}

package awsjson

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/websocket"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Session is the output of an action OpenX that continues over a WebSocket. It is called after the request has been
// recorded in the audit log, with a context that is done when the server stops. Its result is recorded as the output of
// a synthetic CloseX call.
type Session func(context.Context) any

// WebSocket checks that the request is the handshake of a WebSocket.
func (r *Request) WebSocket() (*websocket.Conn, error) {
	c, err := websocket.Accept(r.fctx)
	if err != nil {
		return nil, errs.New(errs.Invalid, errs.Reason(r.server.api.Invalid),
			"The request must open a WebSocket. A proxy must forward the Upgrade and Connection headers. (%.200s)", err)
	}
	return c, nil
}

// untilStop returns a context that is done when the server stops. The caller must call end.
func (r *Request) untilStop() (ctx context.Context, end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	stopping := r.fctx.Done()
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-stopping:
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() { cancel(); watching.Wait() }
}

// runSession runs a session to its end. e is the event of the request that has opened it.
func (s *Server) runSession(r *Request, run Session, e awshttp.Event) {
	ctx, end := r.untilStop()
	result := run(ctx)
	end()
	e.Operation, e.Start, e.Duration = strings.Replace(e.Operation, ":Open", ":Close", 1), time.Now(), 0
	e.Output, e.Err = json.Marshal(result)
	s.cfg.Observer.Observe(&e)
}

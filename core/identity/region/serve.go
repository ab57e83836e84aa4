package region

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"strconv"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
)

// maxServed limits the total size of the JSON requests that a node handles concurrently. Each call counts as at least
// minServed bytes.
const (
	maxServed = 64 << 20
	minServed = maxServed / (2 * keptConns)
)

// handler is the function of an Endpoint without its types.
type handler struct {
	maxBody    int64
	control    bool
	newRequest func() any
	serve      func(ctx context.Context, account string, in any, body io.Reader) (any, io.ReadCloser, error)
}

// callerKey is the key of the caller's ed25519.PublicKey in a context.
type callerKey struct{}

// Serve serves the peer's calls until ctx is done, and waits for those that have begun. catchUp returns once this node
// has applied the changes that were made through other nodes.
func (s *Service) Serve(ctx context.Context, listener net.Listener, catchUp func(context.Context) error) {
	served := semaphore.NewWeighted(maxServed)
	server := &http.Server{
		ReadHeaderTimeout: controlTimeout, IdleTimeout: 2 * idleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog:    slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelDebug), // any client can cause these
		BaseContext: func(net.Listener) context.Context { return ctx },
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// Bounds reading the body of a rejected request.
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(controlTimeout))
			size, _ := documentLength(r.Header) // checked later
			if size = max(size, minServed); !served.TryAcquire(size) {
				refuse(w, "there are too many calls")
				return
			}
			defer served.Release(size)
			if catchUp(r.Context()) != nil {
				refuse(w, "the metadata store is unavailable")
				return
			}
			s.admit(w, r)
		}),
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	err := server.Serve(tls.NewListener(listener, s.link.tlsConfig(func(key ed25519.PublicKey) bool {
		now := s.currentState()
		// While a pairing token is outstanding, any key may connect. admit then allows it only the pairing call.
		return now.isPeer(key) || now.Invitation.valid()
	})))
	if !errors.Is(err, http.ErrServerClosed) {
		s.cfg.Logger.Error("the listener for the paired region has failed", "err", err)
	}
	// Waits for all calls in progress; cannot fail with this context.
	_ = served.Acquire(context.WithoutCancel(ctx), maxServed)
}

// admit serves a call if its caller may make it.
func (s *Service) admit(w http.ResponseWriter, r *http.Request) {
	now, account := s.currentState(), r.Header.Get(accountHeader)
	switch h, known := s.handlers[r.URL.Path]; {
	case !known:
		refuse(w, "the other region does not support this call; run the same version of Aureole in both regions")
	case !now.isPeer(keyOf(r.TLS)) && r.URL.Path != protocol+pairCall.Name:
		refuse(w, "the pair was cut")
	case incarnation.Paused(s.cfg.State.store) != nil:
		refuse(w, "the region is an unconfirmed copy; see aureole status there")
	case s.checkOriginal(r.Context(), r.URL.Path[len(protocol):]) != nil:
		refuse(w, "the region cannot call back to check that it is not a copy; see aureole region status there")
	case h.control:
		s.perform(w, r, h, "")
	case !now.shares(account):
		refuse(w, "the account is not shared there")
	case s.cfg.Closed.Closed(account):
		refuse(w, "the account is closed there")
	default:
		s.perform(w, r, h, account)
	}
}

func (s *Service) perform(w http.ResponseWriter, r *http.Request, h handler, account string) {
	t := s.link.begin(context.WithValue(r.Context(), callerKey{}, keyOf(r.TLS)), account)
	defer t.end()
	conn := http.NewResponseController(w)
	if !h.control {
		_ = conn.SetReadDeadline(time.Time{}) // deadlines fail only for a closed connection
	}
	interrupted := make(chan struct{})
	// When the call stalls or is canceled, expired deadlines interrupt any blocked I/O.
	stop := context.AfterFunc(t.ctx, func() {
		defer close(interrupted)
		_ = errors.Join(conn.SetReadDeadline(time.Now()), conn.SetWriteDeadline(time.Now()))
	})
	defer func() {
		if !stop() {
			<-interrupted
		}
	}()
	document, stream, err := h.run(t, r)
	if stream != nil {
		defer stream.Close()
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	w.Header().Set(lengthHeader, strconv.Itoa(len(document)))
	var body io.Reader = bytes.NewReader(document)
	if stream == nil {
		w.Header().Set("Content-Length", strconv.Itoa(len(document)))
	} else {
		body = io.MultiReader(body, stream)
	}
	if _, err := io.Copy(w, t.pace(body, s.link.sent)); err != nil {
		s.cfg.Logger.Warn("a response to the paired region was interrupted", "call", r.URL.Path, "err", err)
		panic(http.ErrAbortHandler) // so that the peer does not mistake a truncated stream for a complete one
	}
}

func (h handler) run(t *transfer, r *http.Request) (document []byte, stream io.ReadCloser, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	in, body := h.newRequest(), t.receive(r.Body)
	if err := readDocument(body, r.Header, in); err != nil {
		return nil, nil, err
	}
	out, stream, err := h.serve(t.ctx, t.account, in, limit(body, h.maxBody))
	if err == nil {
		document, err = json.Marshal(out)
	}
	return document, stream, err
}

func (s *Service) fail(w http.ResponseWriter, r *http.Request, err error) {
	if errs.OfServer(err) && !errors.Is(err, ErrUnavailable) {
		s.cfg.Logger.Warn("a call from the paired region has failed", "call", r.URL.Path, "err", err)
	}
	if e, ok := errors.AsType[*errs.E](err); ok {
		writeFailure(w, http.StatusBadRequest, failure{e.Kind, string(e.Reason), e.Msg, e.Resource})
	} else {
		refuse(w, "an internal error; see the other region's log")
	}
}

// refuse makes the peer's call fail with ErrUnavailable.
func refuse(w http.ResponseWriter, why string) {
	w.Header().Set("Connection", "close")
	writeFailure(w, http.StatusServiceUnavailable, failure{Message: why})
}

func writeFailure(w http.ResponseWriter, status int, f failure) {
	document, _ := json.Marshal(f) // has only strings and a number
	w.Header().Set(lengthHeader, strconv.Itoa(len(document)))
	w.WriteHeader(status)
	_, _ = w.Write(document) // an error means that the peer has disconnected
}

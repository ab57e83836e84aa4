package server

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/s3api"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// ordinaryStart is how long clients wait in the backlog for a server that starts, before they get 503.
const ordinaryStart = 2 * time.Second

// startingPause is how long a request then waits for its 503, and how long its client is asked to wait. The three
// attempts of an SDK so outlast a start of 20 s.
const startingPause = 5 * time.Second

// refuseClients responds to all requests with 503 from ordinaryStart on, because a node may wait for a majority for any
// time. After stop has returned, new connections wait in the backlog again.
func (s *Server) refuseClients(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	refuser := &http.Server{
		Handler: http.HandlerFunc(respondStarting), ReadTimeout: 10 * time.Second, WriteTimeout: 10 * time.Second,
		MaxHeaderBytes: 16 << 10, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	refuser.SetKeepAlivesEnabled(false)
	var serving sync.WaitGroup
	serve := func(tcp deadlineListener) {
		if !peer.Sleep(ctx, ordinaryStart) {
			return
		}
		l := s.front.clients.Listener(borrowedListener{tcp})
		if s.listeners.tls != nil {
			l = tls.NewListener(l, s.listeners.tls)
		}
		_ = refuser.Serve(l) // returns when stop closes the refuser
	}
	var listeners []deadlineListener
	for _, l := range []net.Listener{s.listeners.api, s.listeners.website} {
		if tcp, ok := l.(deadlineListener); ok {
			listeners = append(listeners, tcp)
			serving.Go(func() { serve(tcp) })
		}
	}
	return func() {
		cancel()
		brief, end := context.WithTimeout(context.Background(), time.Second) // for the responses that were held
		defer end()
		_ = refuser.Shutdown(brief)
		_ = refuser.Close()
		serving.Wait()
		for _, l := range listeners {
			_ = l.SetDeadline(time.Time{})
		}
	}
}

// deadlineListener is a listener whose Accept can be interrupted, such as a *net.TCPListener.
type deadlineListener interface {
	net.Listener
	SetDeadline(time.Time) error
}

// borrowedListener is a listener whose Close only interrupts Accept, and leaves the port open.
type borrowedListener struct{ deadlineListener }

func (l borrowedListener) Close() error { return l.SetDeadline(time.Now()) }

// respondStarting uses S3's format for all services: their clients retry because of the status.
func respondStarting(w http.ResponseWriter, r *http.Request) {
	if r.RequestURI == awshttp.MinIOLivenessPath && r.Header.Get("Authorization") == "" {
		return // respond with 200; otherwise the node would be restarted while it waits
	}
	contentType, body := "text/plain", "not ready\n"
	if r.RequestURI != awshttp.ReadinessPath {
		e := s3err.Newf(s3err.ServiceUnavailable, "The server is starting.")
		contentType, body = "application/xml", string(e.AppendXML(nil, "", ""))
	}
	w.Header().Set("Server", s3api.ServerName)
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-store")
	pause := startingPause
	signed := r.Header.Get("Authorization") != "" // probes of health are not, and must not wait
	if signed && !peer.Sleep(r.Context(), startingPause) {
		pause = 100 * time.Millisecond // the start is over
	}
	httpd.AskToWait(pause, w.Header().Set)
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = io.WriteString(w, body)
}

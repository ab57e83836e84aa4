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

// startupGrace is how long connections wait in the listen backlog during startup before they get a 503.
const startupGrace = 2 * time.Second

// startingPause is both the delay before that 503 and the retry delay that it asks for. Together they stretch an SDK's
// three attempts over a 20 s startup.
const startingPause = 5 * time.Second

// refuseClients responds to all requests with 503 once startup has taken longer than startupGrace, because a node may
// wait for a quorum indefinitely. After stop has returned, new connections wait in the backlog again.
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
		if !peer.Sleep(ctx, startupGrace) {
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
		// Clear the deadline with which borrowedListener.Close interrupted Accept.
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

// respondStarting responds with 503 during startup. It uses S3's error format for all services, since clients retry
// based on the status alone.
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
	signed := r.Header.Get("Authorization") != "" // health probes are unsigned and must not be delayed
	if signed && !peer.Sleep(r.Context(), startingPause) {
		pause = 100 * time.Millisecond // startup has finished
	}
	httpd.SetRetryAfter(pause, w.Header().Set)
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = io.WriteString(w, body)
}

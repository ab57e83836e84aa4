package adminapi

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/lock"
)

// Config holds what a Server needs before the other parts have started.
type Config struct {
	// Readiness returns the reasons why requests cannot be served, and any other problems.
	Readiness func(context.Context) (reasons, limits []string)
	// WaitingFor returns the reason why startup has not finished. It is called only before Enable.
	WaitingFor func(context.Context) []string

	Metrics http.Handler // for /metrics
	Pprof   bool
	Hosts   []string // names that the Host header may have over TCP, besides localhost and all IP addresses
	Logger  *slog.Logger
}

// Server serves operators. It is started before the other parts, so that a slow start can be told from a dead process.
type Server struct {
	cfg     Config
	api     atomic.Pointer[http.Handler] // nil until Enable is called
	servers []*http.Server
	serving sync.WaitGroup

	requests lock.RWMutex // each request holds a read lock, because http.Server.Close does not wait for handlers
	stopped  bool
}

// NewServer returns a Server without listeners. The caller must call Stop.
func NewServer(c Config) *Server { return &Server{cfg: c} }

// ServeStatus serves health and metrics in the background. The listener may be a TCP listener: it allows no changes.
func (s *Server) ServeStatus(l net.Listener) { s.serve(checkHost(s.cfg.Hosts, s.status()), l) }

// ServeAPI serves the admin API, health and metrics in the background. Whoever can connect to l may do everything.
func (s *Server) ServeAPI(l net.Listener) {
	mux := s.status()
	mux.HandleFunc("/admin/", func(w http.ResponseWriter, r *http.Request) {
		if api := s.api.Load(); api != nil {
			(*api).ServeHTTP(w, r)
		} else {
			lines := []string{"the server is starting"}
			if isStatus(r.URL.Path) {
				lines = append(lines, s.cfg.WaitingFor(r.Context())...)
			}
			writeError(w, http.StatusServiceUnavailable, strings.Join(lines, "\n* "))
		}
	})
	s.serve(mux, l)
}

// Enable marks the startup as complete. Until then, the server is not ready and the admin API refuses all requests.
func (s *Server) Enable(services Services) {
	s.api.Store(new((&handler{Services: services, Logger: s.cfg.Logger}).routes()))
}

func (s *Server) serve(next http.Handler, l net.Listener) {
	h := &http.Server{
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       30 * time.Second, // there is no WriteTimeout, because a scrub may take long
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelWarn),
	}
	h.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.requests.RLock()
		defer s.requests.RUnlock()
		if s.stopped {
			http.Error(w, "stopped", http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
	s.servers = append(s.servers, h)
	s.serving.Go(func() { _ = h.Serve(l) }) // returns when Stop closes the server
}

// Stop closes the listeners. It cancels running requests and waits until their handlers have ended, because these use
// parts that are closed next.
func (s *Server) Stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var failed error
	for _, h := range s.servers {
		if h.Shutdown(ctx) != nil {
			failed = errors.Join(failed, h.Close())
		}
	}
	s.requests.Lock()
	s.stopped = true
	s.requests.Unlock()
	s.serving.Wait()
	return failed
}

func (s *Server) status() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	mux.HandleFunc("GET /{$}", serveIndexPage)
	mux.HandleFunc("GET /readyz", s.readyz)
	mux.Handle("GET /metrics", s.cfg.Metrics)
	if s.cfg.Pprof {
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	}
	return mux
}

func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	reasons, limits := s.cfg.Readiness(r.Context())
	if s.api.Load() == nil {
		reasons = []string{"starting"}
	}
	status := http.StatusOK
	if len(reasons) > 0 {
		status = http.StatusServiceUnavailable
	}
	writeJSON(w, status, struct {
		Ready   bool     `json:"ready"`
		Reasons []string `json:"reasons,omitempty"`
		Limits  []string `json:"limits,omitempty"`
	}{len(reasons) == 0, reasons, limits})
}

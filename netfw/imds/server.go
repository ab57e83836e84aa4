package imds

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Config holds the settings of a Server.
type Config struct {
	Network string
	Source  Source
	// Identity signs the identity document. Nil omits the signatures.
	Identity *Identity
	// TokenKey authenticates the session tokens. It must not be empty.
	TokenKey []byte
	// Who returns the interface that has an address.
	Who func(netip.Addr) (iface string, ok bool)
	Log *slog.Logger
}

// NewTokenKey returns a random key for Config.TokenKey.
func NewTokenKey() []byte {
	b := make([]byte, 32)
	_, _ = rand.Read(b)
	return b
}

// Server is the metadata service of one network.
type Server struct {
	cfg  Config
	http *http.Server
}

// Limits for requests. The time limits are generous, because a guest on a busy host may be slow. What a guest can use
// is limited by its number of connections.
const (
	maxHeader         = 16 << 10
	maxPath           = 2 << 10
	connectionTimeout = time.Minute
	responseTimeout   = 10 * time.Second
)

// New returns a Server.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg}
	s.http = &http.Server{
		Handler: s, ReadTimeout: connectionTimeout, WriteTimeout: 2 * connectionTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(cfg.Log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, c)
		},
	}
	// Like EC2, close the connection after each request. So there are no idle connections, and the hop limit of a token
	// response applies to no other response.
	s.http.SetKeepAlivesEnabled(false)
	return s
}

type connKey struct{}

// Serve handles requests until Close is called. The listener must limit the number of connections of each guest.
func (s *Server) Serve(l net.Listener) error {
	err := s.http.Serve(l)
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// Close stops Serve and closes all connections.
func (s *Server) Close() error { return s.http.Close() }

// defaultTTL is the IP time to live of all responses except those with a token.
const defaultTTL = 64

// setTTL sets the IP time to live of the packets that are sent from now on, which limits the number of hops.
func setTTL(ctx context.Context, hops int) error {
	t, ok := ctx.Value(connKey{}).(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return err
	}
	level, option := unix.IPPROTO_IP, unix.IP_TTL
	if at, ok := ctx.Value(http.LocalAddrContextKey).(*net.TCPAddr); ok && at.IP.To4() == nil {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS
	}
	var serr error
	err = raw.Control(func(fd uintptr) { serr = unix.SetsockoptInt(int(fd), level, option, hops) })
	return errors.Join(err, serr)
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Server", "EC2ws")
	// When a client closes its sending half of the connection, net/http cancels the request's context, as if the client
	// were gone. Some clients do so and still wait for the response, such as nc with its input from a pipe.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), responseTimeout)
	defer cancel()
	r = r.WithContext(ctx)
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		refuse(w, http.StatusForbidden)
		return
	}
	iface, ok := s.cfg.Who(remote.Addr().Unmap())
	if !ok {
		refuse(w, http.StatusNotFound)
		return
	}
	inst, err := s.cfg.Source(r.Context(), s.cfg.Network, iface)
	switch {
	case errors.Is(err, ErrNotFound):
		refuse(w, http.StatusNotFound)
		return
	case err != nil:
		s.cfg.Log.Warn("instance metadata lookup failed", "network", s.cfg.Network, "interface", iface, "err", err)
		refuse(w, http.StatusServiceUnavailable)
		return
	case inst.Disabled, remote.Addr().Unmap().Is6() && !inst.IPv6Enabled:
		refuse(w, http.StatusForbidden)
		return
	case len(r.URL.Path) > maxPath:
		refuse(w, http.StatusNotFound)
		return
	}
	if err := setTTL(r.Context(), defaultTTL); err != nil {
		refuse(w, http.StatusInternalServerError)
		return
	}
	steps := strings.FieldsFunc(r.URL.Path, func(c rune) bool { return c == '/' })
	isToken := strings.Join(steps, "/") == "latest/api/token"
	switch {
	case r.Method == http.MethodOptions:
		w.Header().Set("Allow", allowed(isToken))
		respond(w, "text/plain", nil)
	case r.Method == http.MethodPut && isToken:
		s.token(w, r, inst)
	case (r.Method == http.MethodGet || r.Method == http.MethodHead) && !isToken:
		s.get(w, r, inst, steps)
	default:
		w.Header().Set("Allow", allowed(isToken))
		w.Header().Set("Content-Type", "text/plain")
		w.WriteHeader(http.StatusMethodNotAllowed)
	}
}

// allowed returns the value of the Allow header for a path.
func allowed(token bool) string {
	if token {
		return "OPTIONS, PUT"
	}
	return "OPTIONS, GET, HEAD"
}

const (
	tokenHeader = "X-Aws-Ec2-Metadata-Token"
	ttlHeader   = "X-Aws-Ec2-Metadata-Token-Ttl-Seconds"
)

// token handles a request for a session token. The instance's hop limit is the time to live of the response, so that a
// token does not get beyond the instance through a container or an open proxy.
func (s *Server) token(w http.ResponseWriter, r *http.Request, inst *Instance) {
	if len(r.Header.Values("X-Forwarded-For")) > 0 {
		refuse(w, http.StatusForbidden)
		return
	}
	ttl, err := strconv.Atoi(r.Header.Get(ttlHeader))
	if err != nil || ttl < 1 || ttl > maxTTL {
		refuse(w, http.StatusBadRequest)
		return
	}
	if err := setTTL(r.Context(), min(max(inst.HopLimit, 1), 64)); err != nil {
		refuse(w, http.StatusInternalServerError)
		return
	}
	key := s.tokenKey(w, r, inst)
	// tokenKey has already written the error response.
	if key == nil {
		return
	}
	w.Header().Set(ttlHeader, strconv.Itoa(ttl))
	respond(w, "text/plain", []byte(newToken(key, inst.ID, time.Now().Add(time.Duration(ttl)*time.Second))))
}

func (s *Server) get(w http.ResponseWriter, r *http.Request, inst *Instance, steps []string) {
	token := r.Header.Get(tokenHeader)
	given := len(r.Header.Values(tokenHeader)) > 0
	now, end, valid := time.Now(), time.Time{}, false
	if given {
		key := s.tokenKey(w, r, inst)
		// tokenKey has already written the error response.
		if key == nil {
			return
		}
		end, valid = tokenEnd(key, inst.ID, token, now)
	}
	// An invalid token is rejected even if the instance allows IMDSv1.
	if given && !valid || !given && inst.TokenRequired {
		refuse(w, http.StatusUnauthorized)
		return
	}
	if given {
		w.Header().Set(ttlHeader, strconv.Itoa(int(end.Sub(now)/time.Second)))
	}
	if len(steps) == 0 {
		respond(w, "text/plain", []byte(strings.Join(versions(), "\n")))
		return
	}
	if !isVersion(steps[0]) {
		refuse(w, http.StatusNotFound)
		return
	}
	t := inst.metadata(s.cfg.Identity, given)
	path := strings.Join(steps[1:], "/")
	if leaf, ok := t[path]; ok { // a final slash is optional, as on EC2
		b, err := leaf(r.Context())
		if err != nil {
			s.cfg.Log.Warn("metadata not made", "instance", inst.ID, "path", path, "err", err)
			refuse(w, http.StatusInternalServerError)
			return
		}
		kind := "text/plain"
		if path == "user-data" {
			kind = "application/octet-stream"
		}
		respond(w, kind, b)
		return
	}
	names := t.list(path)
	if path == "meta-data/public-keys" {
		// Only in this directory, the listing also has the names of the entries.
		for i, k := range inst.Keys {
			names[i] = fmt.Sprintf("%d=%s", i, k.Name)
		}
	}
	if len(names) == 0 {
		refuse(w, http.StatusNotFound)
		return
	}
	// The top level of a version lists its directories without a trailing slash.
	if path == "" {
		for i := range names {
			names[i] = strings.TrimSuffix(names[i], "/")
		}
	}
	respond(w, "text/plain", []byte(strings.Join(names, "\n")))
}

// respond writes a response; net/http omits the body for HEAD requests. Range requests are not supported.
func respond(w http.ResponseWriter, kind string, body []byte) {
	w.Header().Set("Content-Type", kind)
	w.Header().Set("Accept-Ranges", "none")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body)
}

// refuse writes an error response in EC2's format.
func refuse(w http.ResponseWriter, status int) {
	text := fmt.Sprintf("%d - %s", status, http.StatusText(status))
	w.Header().Set("Content-Type", "text/html")
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, `<?xml version="1.0" encoding="iso-8859-1"?>
<!DOCTYPE html PUBLIC "-//W3C//DTD XHTML 1.0 Transitional//EN"
	"http://www.w3.org/TR/xhtml1/DTD/xhtml1-transitional.dtd">
<html xmlns="http://www.w3.org/1999/xhtml" xml:lang="en" lang="en">
 <head>
  <title>%s</title>
 </head>
 <body>
  <h1>%s</h1>
 </body>
</html>
`, text, text)
}

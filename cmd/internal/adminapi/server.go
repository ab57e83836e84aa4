package adminapi

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/pprof"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/errs"
)

// maxBody is the maximum size of a request body.
const maxBody = 64 << 10

// Config holds what the handlers need.
type Config struct {
	Backend Backend
	Metrics http.Handler // handler for /metrics
	Pprof   bool
	Hosts   []string // names that the Host header may have in requests to StatusHandler, besides localhost and all IP addresses
	Logger  *slog.Logger
}

type handler struct{ Config }

// NewServer returns an HTTP server for one of the handlers. The caller starts it with a listener and shuts it down.
func NewServer(c Config, h http.Handler) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       30 * time.Second, // there is no WriteTimeout, because a scrub may take long
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(c.Logger.Handler(), slog.LevelWarn),
	}
}

// StatusHandler returns the handler for TCP. It allows no changes.
func StatusHandler(c Config) http.Handler { return checkHost(c.Hosts, (&handler{c}).status()) }

func (h *handler) status() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	mux.HandleFunc("GET /readyz", h.readyz)
	mux.Handle("GET /metrics", h.Metrics)
	if h.Pprof {
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	}
	return mux
}

// NewHandler returns the handler for the socket: the admin API, and everything that StatusHandler serves.
func NewHandler(c Config) http.Handler {
	h := &handler{c}
	mux := h.status()
	admin := http.NewServeMux()
	for pattern, f := range map[string]func(*http.Request) (any, error){
		"GET /admin/v1/cluster":                   h.cluster,
		"POST /admin/v1/cluster/tokens":           h.invite,
		"POST /admin/v1/cluster/changes":          h.changeMember,
		"GET /admin/v1/ring":                      h.ring,
		"POST /admin/v1/ring/devices":             h.addDevice,
		"POST /admin/v1/ring/devices/{id}/{verb}": h.changeDevice,
		"DELETE /admin/v1/ring/devices/{id}":      h.changeDevice,
		"POST /admin/v1/ring/plan":                h.plan,
		"GET /admin/v1/targets":                   h.listTargets,
		"PUT /admin/v1/targets/{name}":            h.putTarget,
		"DELETE /admin/v1/targets/{name}":         h.deleteTarget,
		"POST /admin/v1/tasks/{name}":             h.runTask,
		"GET /admin/v1/accounts":                  h.listAccounts,
		"POST /admin/v1/accounts":                 h.createAccount,
		"DELETE /admin/v1/accounts/{id}/root":     h.deleteRoot,
		"GET /admin/v1/denials/{id}":              h.why,
		"PUT /admin/v1/accounts/{id}/closed":      h.setAccountClosed,
		"PUT /admin/v1/accounts/{id}/mirror":      h.setAccountMirror,
		"PUT /admin/v1/images/{id}/warm":          h.warmImage,
		"GET /admin/v1/keys":                      h.listKeys,
		"POST /admin/v1/keys":                     h.createKey,
		"POST /admin/v1/authorization-messages":   h.decodeMessage,
		"GET /admin/v1/quotas":                    h.quota,
		"PUT /admin/v1/quotas":                    h.setQuota,
		"POST /admin/v1/keys/{verb}":              h.changeKey,
	} {
		admin.HandleFunc(pattern, h.answer(f))
	}
	admin.HandleFunc("POST /admin/v1/iam/{account}", h.iam)
	admin.HandleFunc("POST /admin/v1/images", h.addImage)
	admin.HandleFunc("POST /admin/v1/snapshots", h.snapshot)
	mux.Handle("/admin/", h.opened(admin))
	return mux
}

// opened refuses requests until the server has started.
func (h *handler) opened(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h.Backend.Starting() {
			writeJSON(w, http.StatusServiceUnavailable, failure{"the server is starting"})
			return
		}
		if r.URL.Path != clusterPath { // that one must answer without a majority
			if err := h.Backend.CatchUp(r.Context()); err != nil {
				writeJSON(w, http.StatusServiceUnavailable, failure{err.Error()})
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// answer returns a handler that encodes the result of f as JSON, or its error as a status and a message.
func (h *handler) answer(f func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxBody)
		v, err := f(r)
		if err != nil {
			status := statusOf(err)
			if status == http.StatusInternalServerError {
				h.Logger.Error("admin request failed", "method", r.Method, "path", r.URL.Path, "err", err)
			}
			writeJSON(w, status, failure{message(err)})
			return
		}
		if v == nil {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		writeJSON(w, http.StatusOK, v)
	}
}

func statusOf(err error) int {
	switch errs.KindOf(err) {
	case errs.Invalid, errs.TooLarge, errs.Limit:
		return http.StatusBadRequest
	case errs.NotFound:
		return http.StatusNotFound
	case errs.Exists, errs.Conflict, errs.Precondition:
		return http.StatusConflict
	case errs.Unavailable, errs.Canceled, errs.NoSpace:
		return http.StatusServiceUnavailable
	case errs.NotImplemented:
		return http.StatusNotImplemented
	}
	return http.StatusInternalServerError
}

// message returns the text of an error for the operator. It includes the causes, since the operator has access to the
// machine anyway.
func message(err error) string {
	var e *errs.E
	switch {
	case !errors.As(err, &e) || e.Msg == "" && e.Err == nil:
		return err.Error()
	case e.Msg == "":
		return e.Err.Error()
	case e.Err == nil:
		return e.Msg
	}
	return e.Msg + ": " + e.Err.Error()
}

func (h *handler) readyz(w http.ResponseWriter, _ *http.Request) {
	reasons := h.Backend.NotReady()
	status := http.StatusOK
	if len(reasons) > 0 {
		status = http.StatusServiceUnavailable
	}
	writeJSON(w, status, struct {
		Ready   bool     `json:"ready"`
		Reasons []string `json:"reasons,omitempty"`
		Limits  []string `json:"limits,omitempty"`
	}{len(reasons) == 0, reasons, h.Backend.Limits()})
}

func (h *handler) ring(r *http.Request) (any, error) { return h.Backend.Ring(r.Context()) }

func (h *handler) plan(r *http.Request) (any, error) {
	var c Change
	if err := readJSON(r, &c); err != nil {
		return nil, err
	}
	return h.Backend.Plan(r.Context(), c)
}

func (h *handler) addDevice(r *http.Request) (any, error) {
	var d NewDevice
	if err := readJSON(r, &d); err != nil {
		return nil, err
	}
	return h.Backend.AddDevice(r.Context(), d)
}

func (h *handler) changeDevice(r *http.Request) (any, error) {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 16)
	if err != nil || id == 0 {
		return nil, errs.New(errs.Invalid, "", "%q is not the number of a device", r.PathValue("id"))
	}
	c := Change{Verb: r.PathValue("verb"), ID: uint16(id)}
	if r.Method == http.MethodDelete {
		c.Verb = "remove"
	}
	switch c.Verb {
	case "weight":
		var body Change
		if err := readJSON(r, &body); err != nil {
			return nil, err
		}
		c.Weight = body.Weight
	case "drain", "fail", "activate", "remove":
	default:
		return nil, errs.New(errs.NotFound, "", "devices know drain, fail, activate, weight and remove, not %q", c.Verb)
	}
	return h.Backend.ChangeDevice(r.Context(), c)
}

func (h *handler) runTask(r *http.Request) (any, error) {
	return h.Backend.RunTask(r.Context(), r.PathValue("name"))
}

// readJSON decodes the body into v. It refuses unknown fields.
func readJSON(r *http.Request, v any) error {
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return errs.New(errs.Invalid, "", "the body is not the expected JSON: %v", err)
	}
	return nil
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(v) // an error means that the client has closed the connection
}

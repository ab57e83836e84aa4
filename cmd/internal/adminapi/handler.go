package adminapi

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// maxBody is the maximum size of a request body.
const maxBody = 64 << 10

// handler serves the admin API of a server that has started.
type handler struct {
	Services
	Logger  *slog.Logger
	overdue cluster.Overdue // tracks status reads that have timed out
}

const requestIDHeader = "x-amzn-RequestId"

// routes returns the socket's handler for all paths below /admin/.
func (h *handler) routes() http.Handler {
	mux := http.NewServeMux()
	for _, rt := range Routes() {
		mux.HandleFunc(rt.Method+" "+prefix+rt.Path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(requestIDHeader, uuid.NewString())
			if !isStatus(r.URL.Path) {
				// Wait until changes made through other nodes are visible here.
				if err := h.CatchUp(r.Context()); err != nil {
					writeError(w, http.StatusServiceUnavailable, message(err))
					return
				}
			}
			c := &call{route: &rt}
			c.bind(r.Context(), r)
			h.serveAudited(c, w, func(w http.ResponseWriter) { h.respond(w, c) })
		})
	}
	return mux
}

// isStatus reports whether a path reads the server's status. Such routes must work even when the cluster has no quorum.
func isStatus(path string) bool { return path == prefix+"cluster" || path == prefix+"status" }

// perform calls the function of a route that is not a stream.
func (h *handler) perform(c *call) (any, error) {
	if err := c.route.checkQuery(c.request.URL.Query()); err != nil {
		return nil, err
	}
	c.request.Body = http.MaxBytesReader(nil, c.request.Body, maxBody)
	return c.route.call(h, c.request.WithContext(budget.WithReserve(c.request.Context(), c.route.Action)))
}

// respond performs a call on the socket. It encodes the result as JSON, or the error as a status and a message.
func (h *handler) respond(w http.ResponseWriter, c *call) {
	if c.route.needsAllRecords() && h.HasShare {
		h.fail(w, c.request, errs.New(errs.Conflict, "",
			"a compute-only node may not change accounts, and cannot read them or their resources; run the command "+
				"on a storage node"))
		return
	}
	if c.route.stream != nil {
		c.route.stream(h, w, c.request)
		return
	}
	switch v, err := h.perform(c); {
	case err != nil:
		h.fail(w, c.request, err)
	case v == nil:
		w.WriteHeader(http.StatusNoContent)
	default:
		writeJSON(w, http.StatusOK, v)
	}
}

// fail writes the response for an error on the socket.
func (h *handler) fail(w http.ResponseWriter, r *http.Request, err error) {
	status := statusOf(err)
	if status == http.StatusInternalServerError {
		h.Logger.Error("admin request failed", "method", r.Method, "path", r.URL.Path, "err", err)
	}
	writeError(w, status, message(err))
}

// codeOf returns the code of an error with a status, such as NotFound.
func codeOf(status int) string { return strings.ReplaceAll(http.StatusText(status), " ", "") }

func writeError(w http.ResponseWriter, status int, message string) {
	writeJSON(w, status, failure{codeOf(status), message})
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

// message returns the text of an error for the operator.
func message(err error) string {
	if errors.Is(err, kv.ErrUnavailable) {
		return withCauses(err) + "; see aureole status; without a majority, start the other nodes, " +
			"or see aureole cluster recover --help"
	}
	return withCauses(err)
}

// withCauses formats an error with its causes, which only the operator may see.
func withCauses(err error) string {
	var e *errs.E
	switch {
	case !errors.As(err, &e) || e.Msg == "" && e.Err == nil:
		return err.Error()
	case e.Msg == "":
		return e.Err.Error()
	case e.Err == nil:
		return e.Msg
	case strings.Contains(strings.ToLower(e.Err.Error()), strings.ToLower(strings.TrimSuffix(e.Msg, "."))):
		return withCauses(e.Err) // the cause already contains the message
	}
	return e.Msg + ": " + e.Err.Error()
}

// readJSON decodes the body into v. It refuses unknown fields.
func readJSON(r *http.Request, v any) error {
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return errs.New(errs.Invalid, "", "the body is not the expected JSON: %v", err)
	}
	// The audit log records v as it is when the call responds, so handlers can still redact it.
	callOf(r).input = v
	return nil
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	auditResult(w, v)
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(v) // an error means that the client has closed the connection
}

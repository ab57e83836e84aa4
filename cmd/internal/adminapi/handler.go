package adminapi

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// maxBody is the maximum size of a request body.
const maxBody = 64 << 10

// handler serves the admin API of a server that has started.
type handler struct {
	Services
	Logger *slog.Logger
}

// routes returns the handler for all paths below /admin/.
func (h *handler) routes() http.Handler {
	admin := http.NewServeMux()
	for pattern, f := range map[string]func(*http.Request) (any, error){
		"GET /admin/v1/cluster":                   h.clusterStatus,
		"GET /admin/v1/compute":                   h.compute,
		"POST /admin/v1/cluster/tokens":           h.invite,
		"GET /admin/v1/cluster/tokens":            h.listTokens,
		"DELETE /admin/v1/cluster/tokens/{id}":    h.revokeToken,
		"POST /admin/v1/cluster/changes":          h.changeNode,
		"GET /admin/v1/master-key":                h.masterKey,
		"POST /admin/v1/master-key/versions":      h.rotateMasterKey,
		"GET /admin/v1/ring":                      h.ring,
		"POST /admin/v1/ring/devices":             h.addDevice,
		"POST /admin/v1/ring/devices/{id}/{verb}": h.changeDevice,
		"DELETE /admin/v1/ring/devices/{id}":      h.changeDevice,
		"POST /admin/v1/ring/plan":                h.plan,
		"GET /admin/v1/policies":                  h.listPolicies,
		"PUT /admin/v1/policies":                  h.putPolicy,
		"DELETE /admin/v1/policies":               h.deletePolicy,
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
		"GET /admin/v1/images":                    h.listImages,
		"PUT /admin/v1/images/{id}/warm":          h.warmImage,
		"GET /admin/v1/keys":                      h.listKeys,
		"POST /admin/v1/keys":                     h.createKey,
		"POST /admin/v1/authorization-messages":   h.decodeMessage,
		"GET /admin/v1/quotas":                    h.quota,
		"PUT /admin/v1/quotas":                    h.setQuota,
		"POST /admin/v1/keys/{verb}":              h.changeKey,
	} {
		admin.HandleFunc(pattern, h.respond(f))
	}
	admin.HandleFunc("POST /admin/v1/iam/{account}", h.iam)
	admin.HandleFunc("POST /admin/v1/images", h.addImage)
	admin.HandleFunc("POST /admin/v1/snapshots", h.snapshot)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != clusterPath { // the status of the cluster is needed most when there is no majority
			if err := h.CatchUp(r.Context()); err != nil {
				writeJSON(w, http.StatusServiceUnavailable, failure{message(err)})
				return
			}
		}
		h.serveAudited(admin, w, r)
	})
}

// respond returns a handler that encodes the result of f as JSON, or its error as a status and a message.
func (h *handler) respond(f func(*http.Request) (any, error)) http.HandlerFunc {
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

// message returns the text of an error for the operator.
func message(err error) string {
	if errors.Is(err, kv.ErrUnavailable) {
		return withCauses(err) + "; start the other nodes, or see aureole cluster recover --help"
	}
	return withCauses(err)
}

// withCauses includes the causes of an error, since the operator has access to the host anyway.
func withCauses(err error) string {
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

// readJSON decodes the body into v. It refuses unknown fields.
func readJSON(r *http.Request, v any) error {
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return errs.New(errs.Invalid, "", "the body is not the expected JSON: %v", err)
	}
	noteInput(r, v)
	return nil
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	noteResult(w, v)
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(v) // an error means that the client has closed the connection
}

package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// call is one admin API request. It implements awshttp.Input for the request's audit record.
type call struct {
	route     *Route
	request   *http.Request
	account   string         // the caller's account on the public endpoint; empty on the admin socket
	who       *iam.Principal // nil on the socket
	input     any            // the decoded body
	unaudited bool           // the call only reads, or reports progress
}

type callKey struct{}

// bind attaches the request r to the call.
func (c *call) bind(ctx context.Context, r *http.Request) {
	c.request = r.WithContext(context.WithValue(ctx, callKey{}, c))
}

// callOf returns the call that bind attached to r.
func callOf(r *http.Request) *call { return r.Context().Value(callKey{}).(*call) }

// Members implements awshttp.Input. As in the handlers, path and query parameters override body fields.
func (c *call) Members() map[string]any {
	members := membersOf(c.input)
	query := c.request.URL.Query()
	for _, name := range c.route.query {
		if query.Has(name) {
			members[name] = query.Get(name)
		}
	}
	for _, name := range c.route.wildcards() {
		members[name] = c.request.PathValue(name)
	}
	if text, ok := members["url"].(string); ok { // any other part of a webhook's URL may be a credential
		members["url"] = nil
		if u, err := url.Parse(text); err == nil {
			members["url"] = u.Scheme + "://" + u.Host
		}
	}
	return members
}

// membersOf returns the fields of a value's JSON form. A value that is not an object becomes the field "value".
func membersOf(v any) map[string]any {
	text, _ := json.Marshal(v) // a value that cannot be encoded has no members
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber() // keeps all digits of a quota
	var decoded any
	_ = d.Decode(&decoded)
	if members, ok := decoded.(map[string]any); ok {
		return members
	}
	return map[string]any{"value": decoded}
}

// auditedWriter records a call on the socket just before its status is sent. So a call that lasts as long as its
// connection, such as the snapshot for a backup, is recorded when it begins.
type auditedWriter struct {
	http.ResponseWriter
	h        *handler
	call     *call
	start    time.Time
	result   any
	recorded bool
}

// serveAudited calls serve, and records the call if it may change something.
func (h *handler) serveAudited(c *call, w http.ResponseWriter, serve func(http.ResponseWriter)) {
	// Calls that are forwarded to IAM are recorded by the IAM front end.
	if h.Audit == nil || c.route.Method == http.MethodGet || c.route.Action == callIAM {
		serve(w)
		return
	}
	a := &auditedWriter{ResponseWriter: w, h: h, call: c, start: time.Now()}
	defer a.record(http.StatusInternalServerError) // after a panic
	serve(a)
	// Only the first call of record counts. This one covers a handler that wrote nothing.
	a.record(http.StatusOK)
}

// auditResult passes a response body to the audit log.
func auditResult(w http.ResponseWriter, result any) {
	if a, ok := w.(*auditedWriter); ok {
		a.result = result
	}
}

// Unwrap is for http.ResponseController.
func (a *auditedWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (a *auditedWriter) WriteHeader(status int) {
	a.record(status)
	a.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (a *auditedWriter) Write(p []byte) (int, error) {
	a.record(http.StatusOK)
	return a.ResponseWriter.Write(p)
}

func (a *auditedWriter) record(status int) {
	if a.recorded || a.call.unaudited {
		return
	}
	a.recorded = true
	// Socket clients have no identity, so the call is attributed to the server's root user.
	_, root := a.h.IAM.Root()
	id, rt := root.Principal.AccountID, a.call.route
	e := awshttp.Event{
		Service: serviceName, Operation: SigningName + ":" + rt.Action, RequestID: a.Header().Get(requestIDHeader),
		Method: rt.Method, UserAgent: userAgent, Account: id, Status: status, Start: a.start, Input: a.call,
		Principal: &iam.Principal{AccountID: id, UserID: id, ARN: root.Principal.ARN, Root: true},
	}
	if status >= http.StatusBadRequest {
		f, _ := a.result.(failure)
		e.Code, e.Message = codeOf(status), f.Message
	} else {
		// Responses carry tokens and keys, so only the fields that identify the created resource are recorded.
		made := membersOf(a.result)
		maps.DeleteFunc(made, func(name string, _ any) bool {
			return name != "id" && name != "arn" && name != "name" && name != "account"
		})
		e.Output, _ = json.Marshal(made) // the values were decoded from JSON
	}
	a.h.Audit.Observe(&e)
}

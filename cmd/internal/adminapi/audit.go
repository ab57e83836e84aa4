package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/iam"
)

// auditedCall records a call just before its status is sent. So a call that lasts as long as its connection, such as
// the snapshot for a backup, is recorded when it begins.
type auditedCall struct {
	http.ResponseWriter
	h             *handler
	r             *http.Request
	start         time.Time
	input, result any
	recorded      bool
}

type auditedCallKey struct{}

// serveAudited passes a request to next, and records the call if it may change something. IAM's front end records the
// calls of its protocol itself.
func (h *handler) serveAudited(next http.Handler, w http.ResponseWriter, r *http.Request) {
	if h.Audit == nil || r.Method == http.MethodGet || r.Method == http.MethodHead ||
		strings.HasPrefix(r.URL.Path, "/admin/v1/iam/") {
		next.ServeHTTP(w, r)
		return
	}
	c := &auditedCall{ResponseWriter: w, h: h, r: r, start: time.Now()}
	defer c.record(http.StatusInternalServerError) // after a panic
	next.ServeHTTP(c, r.WithContext(context.WithValue(r.Context(), auditedCallKey{}, c)))
	c.record(http.StatusOK)
}

// noteInput gives the audit the decoded body of a request.
func noteInput(r *http.Request, input any) {
	if c, ok := r.Context().Value(auditedCallKey{}).(*auditedCall); ok {
		c.input = input
	}
}

// noteResult gives the audit the body of a response.
func noteResult(w http.ResponseWriter, result any) {
	if c, ok := w.(*auditedCall); ok {
		c.result = result
	}
}

// Unwrap is for http.ResponseController.
func (c *auditedCall) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (c *auditedCall) WriteHeader(status int) {
	c.record(status)
	c.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (c *auditedCall) Write(p []byte) (int, error) {
	c.record(http.StatusOK)
	return c.ResponseWriter.Write(p)
}

func (c *auditedCall) record(status int) {
	if c.recorded {
		return
	}
	c.recorded = true
	_, root := c.h.IAM.Root()
	id := root.Principal.AccountID
	e := awshttp.Event{
		Service: "admin", Operation: "admin:" + c.r.Method + " " + c.r.URL.Path, RequestID: uuid.NewString(),
		Method: c.r.Method, UserAgent: "aureole admin", Account: id, Status: status, Start: c.start, Input: c,
		Principal: &iam.Principal{AccountID: id, UserID: id, ARN: root.Principal.ARN, Root: true},
	}
	if status >= http.StatusBadRequest {
		f, _ := c.result.(failure)
		e.Code, e.Message = strings.ReplaceAll(http.StatusText(status), " ", ""), f.Error
	} else {
		// Responses carry tokens and keys, so only the members that say what was made are recorded.
		made := membersOf(c.result)
		maps.DeleteFunc(made, func(name string, _ any) bool {
			return name != "id" && name != "arn" && name != "name" && name != "account"
		})
		e.Output, _ = json.Marshal(made) // the values were decoded from JSON
	}
	c.h.Audit.Observe(&e)
}

// Members implements awshttp.Input.
func (c *auditedCall) Members() map[string]any {
	members := membersOf(c.input)
	for name, values := range c.r.URL.Query() {
		members[name] = values[0]
	}
	if text, ok := members["url"].(string); ok { // any other part of a webhook's URL may be a credential
		members["url"] = nil
		if u, err := url.Parse(text); err == nil {
			members["url"] = u.Scheme + "://" + u.Host
		}
	}
	return members
}

// membersOf returns the members of a value's JSON form. A value that is no object becomes the member "value".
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

package s3api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// handler executes an operation and returns its response.
type handler func(*request) (*response, error)

// authKind describes where the signature of a request is.
type authKind uint8

const (
	byRequest authKind = iota // in the headers or the query
	byForm                    // in the fields of a POST form; the handler verifies it
	unsigned                  // no signature, because browsers send preflight requests without credentials
)

// operation is a row of the operation table. It describes which requests it applies to, and has the handler.
type operation struct {
	name        string // name in the API; also used for metrics and logs
	method      string
	level       level
	sub         string // sub-resource in the query; "" for none
	header      string // header that the request must have
	query       string // query parameter that the request must have
	handler     handler
	auth        authKind
	permissions // set by newRoutes
}

// refusal returns the error for an operation without a handler.
func (o *operation) refusal(r *request) error {
	return s3err.Newf(s3err.NotImplemented, "%s is not implemented", o.name)
}

// signedByV2 reports whether a Version 2 signature covers all parts of the URL that determine the operation. Otherwise
// the holder of a presigned URL could change it to use another operation.
func (o *operation) signedByV2() bool {
	switch o.sub {
	case "":
		return o.level != onControl && o.level != onAccount // these APIs are newer than Version 4
	case "list-type":
		return true // changes only the form of the response
	case "analytics", "inventory", "metrics":
		return false // the ID is not signed
	}
	return sigv4.SignedByV2(o.sub)
}

var opUnknown = operation{name: "Unknown"}

// routes finds operations. In its lists, operations that require a header or a parameter come first.
type routes struct {
	plain  map[routeKey][]*operation
	subs   map[subKey][]*operation
	named  map[string]*operation
	known  map[string]bool // all sub-resources of the table
	params map[string]bool // all other query parameters of the table
}

type routeKey struct {
	level  level
	method string
}

type subKey struct {
	routeKey
	sub string
}

func newRoutes(ops []operation) routes {
	t := routes{plain: map[routeKey][]*operation{}, subs: map[subKey][]*operation{}, known: map[string]bool{}}
	add := func(list []*operation, op *operation) []*operation {
		if op.header != "" || op.query != "" {
			return append([]*operation{op}, list...)
		}
		return append(list, op)
	}
	t.named = make(map[string]*operation, len(ops))
	t.params = map[string]bool{"content-type": true, "content-md5": true} // boto3 adds these to SigV2 presigned URLs
	table := permissionTable()
	for i := range ops {
		op := &ops[i]
		t.named[op.name] = op
		var listed bool
		if op.permissions, listed = table[op.name]; !listed {
			op.handler = nil // an operation is not served before its permissions are known
		}
		for _, name := range op.params {
			t.params[name] = true
		}
		at := routeKey{op.level, op.method}
		if op.sub == "" {
			t.plain[at] = add(t.plain[at], op)
			continue
		}
		t.known[op.sub] = true
		t.subs[subKey{at, op.sub}] = add(t.subs[subKey{at, op.sub}], op)
	}
	return t
}

// checkParams returns an error for parameters that belong to another operation, because the client probably meant that
// one. The errors are those of Amazon, recorded in September and November 2026 (brekkylab/backlot,
// faiscadev/fakecloud).
func (r *request) checkParams() error {
	if len(r.query) == 0 || r.method == http.MethodOptions {
		return nil
	}
	writes := r.method == http.MethodPut || r.method == http.MethodPost
	if r.query.has("partNumber") && r.query.get("uploadId") == "" && (writes || r.method == http.MethodDelete) {
		// Otherwise a part would replace the object (versity/versitygw#1237).
		return s3err.Argument("partNumber", "partNumber", "This operation does not accept partNumber without uploadId")
	}
	if r.level() == onObject && r.op.sub != "annotation" && r.query.has("annotationName") {
		return s3err.Argument("ResourceType", "annotationName", "Unexpected query string parameter")
	}
	version, present := r.query.lookup("versionId")
	if !present {
		return nil
	}
	versioned := r.level() == onObject
	switch r.op.sub {
	case "":
		versioned = versioned && !writes
	case "uploads", "uploadId", "part", "renameObject":
		versioned = false
	}
	if versioned || r.level() == onControl || r.level() == onAccount {
		return nil
	}
	return s3err.Argument("versionId", version, "This operation does not accept a version-id.")
}

// subResource returns the sub-resource in the query. A part of an upload has two additional parameters. Other
// combinations are refused, because it would not be clear which operation the client meant.
func (s *Server) subResource(r *request) (string, error) {
	// The levels above onObject belong to S3 Control, which has no sub-resources.
	if r.level() > onObject || r.method == http.MethodOptions {
		// a preflight request can precede a request for any sub-resource
		return "", nil
	}
	sub, several, number, upload := "", false, false, false
	for i := range r.query {
		switch name := r.query[i].Name; {
		case name == "partNumber":
			number = true
		case name == "uploadId":
			upload = true
		// Ignore repeats and ordinary parameters. list-type counts only with the value 2, and yields to any other
		// sub-resource.
		case name == sub || !s.routes.known[name], name == "list-type" && (sub != "" || r.query[i].Value != "2"):
		default:
			several = several || sub != "" && sub != "list-type"
			sub = name
		}
	}
	alone := sub == "" || sub == "list-type"
	switch {
	// partNumber and uploadId combine with no sub-resource except ?part.
	case several, !alone && sub != "part" && (number || upload):
		return "", s.conflicting(r)
	case number && !upload && r.level() == onBucket:
		return "", s3err.Newf(s3err.InvalidRequest, "Object must have a valid key name.")
	case upload && alone:
		return "uploadId", nil
	}
	return sub, nil
}

// conflicting returns an error with the sub-resources in the query, sorted.
func (s *Server) conflicting(r *request) error {
	var names []string
	for i := range r.query {
		if name := r.query[i].Name; name == "partNumber" || s.routes.known[name] && name != "list-type" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return s3err.Argument("ResourceType", names[0], "Conflicting query string parameters: "+strings.Join(names, ", "))
}

// route sets the operation of r.
func (s *Server) route(r *request) error {
	sub, err := s.subResource(r)
	if err != nil {
		return err
	}
	at := routeKey{r.level(), r.method}
	candidates := s.routes.plain[at]
	if sub != "" {
		candidates = s.routes.subs[subKey{at, sub}]
	}
	for _, op := range candidates {
		if op.header != "" && !r.hasHeader(op.header) {
			continue
		}
		if op.query != "" && !r.query.has(op.query) {
			continue
		}
		r.op = op
		return r.checkParams()
	}
	// Keep the sub-resource for the error's ResourceType and the access log.
	r.op = &operation{name: "Unknown", sub: strings.Clone(sub)}
	return s.routes.noRouteError(at, sub)
}

// noRouteError returns the error for a request that no operation matches: the sub-resource does not support the method,
// or not at this level.
func (t *routes) noRouteError(at routeKey, sub string) error {
	switch {
	case at.level == onObject && sub == "versions":
		return s3err.Newf(s3err.InvalidRequest, "There is no such thing as the ?versions sub-resource for a key")
	case at.level == onObject && sub == "uploads" && at.method == http.MethodGet:
		return s3err.Newf(s3err.InvalidRequest, "Key is not expected for the GET method ?uploads subresource")
	case at.level == onBucket && sub == "uploadId" && at.method != http.MethodPut && at.method != http.MethodHead:
		return s3err.Newf(s3err.InvalidRequest, "A key must be specified")
	}
	var allowed []string
	for _, method := range [...]string{
		http.MethodDelete, http.MethodPost, http.MethodGet, http.MethodPut, http.MethodHead,
	} {
		other := routeKey{at.level, method}
		if method != at.method &&
			(sub == "" && t.plain[other] != nil || sub != "" && t.subs[subKey{other, sub}] != nil) {
			allowed = append(allowed, method)
		}
	}
	e := s3err.New(s3err.MethodNotAllowed)
	if allowed == nil {
		return e
	}
	return e.WithHeader("Allow", strings.Join(allowed, ", "))
}

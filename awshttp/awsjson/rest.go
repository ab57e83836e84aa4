package awsjson

import (
	"path"
	"strings"

	"github.com/valyala/fasthttp"
)

// route returns the name of the REST action that a request asks for, or an empty string.
func (m *Model) route(fctx *fasthttp.RequestCtx) string {
	for name, op := range m.Operations {
		if ok, _ := path.Match(op.Route, string(fctx.Method())+" "+string(fctx.Path())); ok {
			return name
		}
	}
	return ""
}

// Reply is an output of a REST action that has headers, or a body that is not JSON.
type Reply struct {
	Header map[string]string
	JSON   any
	Data   []byte // if it is not nil, the body instead of JSON
}

// write changes the response that has been made of r.JSON.
func (r *Reply) write(fctx *fasthttp.RequestCtx) {
	for name, value := range r.Header {
		fctx.Response.Header.Set(name, value)
	}
	if r.Data != nil {
		fctx.SetContentType("application/octet-stream")
		fctx.Response.SetBodyRaw(r.Data)
	}
}

// Part returns a part of the path that the action's route has; the first is 0.
func (r *Request) Part(n int) string { return strings.Split(string(r.fctx.Path()), "/")[n+1] }

// Query returns a parameter of the query.
func (r *Request) Query(name string) string { return string(r.fctx.QueryArgs().Peek(name)) }

// QueryAll returns all values of a parameter of the query.
func (r *Request) QueryAll(name string) (all []string) {
	for _, value := range r.fctx.QueryArgs().PeekMulti(name) {
		all = append(all, string(value))
	}
	return all
}

// Header returns a header of the request.
func (r *Request) Header(name string) string {
	for key, value := range r.fctx.Request.Header.All() {
		if strings.EqualFold(string(key), name) {
			return string(value)
		}
	}
	return ""
}

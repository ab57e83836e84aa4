package awsjson

import (
	"encoding/json"
	"math"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
)

// route returns the name of the REST action that a request asks for, or an empty string.
func (m *Model) route(fctx *fasthttp.RequestCtx) string {
	target := string(fctx.Path())
	if m.SigningName == "dlm" || m.SigningName == "route53" { // some SDKs end some paths with a slash
		target = strings.TrimSuffix(target, "/")
	}
	for name, op := range m.Operations {
		if op.Route == "" {
			continue
		}
		if ok, _ := path.Match(op.Route, string(fctx.Method())+" "+target); ok {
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

// write adds r's headers to the response, and replaces the JSON body if r.Data is set.
func (r *Reply) write(fctx *fasthttp.RequestCtx) {
	for name, value := range r.Header {
		fctx.Response.Header.Set(name, value)
	}
	if r.Data != nil {
		fctx.SetContentType("application/octet-stream")
		fctx.Response.SetBodyRaw(r.Data)
	}
}

// decodeLocated sets the input fields tagged "in" from the request's path, query, headers or raw body. It returns the
// name of the first invalid field, and the constraint that it violates.
func (r *Request) decodeLocated(in reflect.Value) (name, must string) {
	for f, member := range in.Fields() {
		var values []string
		switch where, arg, _ := strings.Cut(f.Tag.Get("in"), "="); where {
		case "body":
			member.SetBytes([]byte(r.body))
		case "path", "rest":
			i, _ := strconv.Atoi(arg) // a generated constant that is in range for the action's route
			values = strings.Split(string(r.fctx.Path()), "/")[i:]
			if where == "rest" {
				values[0] = strings.Join(values, "/")
			}
			values = values[:1]
		case "query":
			_, rawQuery := queryauth.Parts(r.fctx)
			params, _ := sigv4.ParseQuery(nil, rawQuery, math.MaxInt) // the size of the headers is limited
			for _, p := range params {
				if p.Name == arg {
					values = append(values, p.Value)
				}
			}
		case "header":
			for key, value := range r.fctx.Request.Header.All() {
				if strings.EqualFold(string(key), arg) {
					values = append(values, string(value))
				}
			}
			if values != nil && !r.signed(arg) {
				return f.Name, "be in a signed header"
			}
		}
		if must = setText(member, values); must != "" {
			return f.Name, must
		}
	}
	return "", ""
}

// setText sets a field from the values of a parameter, or returns the constraint that they violate. An empty value
// counts as absent, except in a list.
func setText(member reflect.Value, values []string) (must string) {
	if list, ok := member.Addr().Interface().(*[]string); ok && values != nil {
		*list = values
		return ""
	}
	switch values = slices.Compact(slices.DeleteFunc(values, func(s string) bool { return s == "" })); {
	case len(values) == 0:
	case len(values) > 1:
		return "have only one value"
	case member.Kind() == reflect.String:
		member.SetString(values[0])
	case json.Unmarshal([]byte(values[0]), member.Addr().Interface()) != nil:
		return "have a value of its type"
	}
	return ""
}

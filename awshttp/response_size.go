package awshttp

import (
	"encoding/base64"
	"reflect"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
)

// ReserveResponse waits until the caller's account has the memory to encode an output. If it returns false, the request
// must get the service's throttling error. So do not call it for a change whose output can be large.
//
// Services limit their outputs before escaping, which can make a text six times as large. A client that does not read
// its responses would keep all of that in memory.
func ReserveResponse(fctx *fasthttp.RequestCtx, output any) bool {
	return httpd.Reserve(fctx, escapedSize(reflect.ValueOf(output)), false)
}

// escapedSize estimates the bytes that the texts in a value take in JSON or XML.
func escapedSize(v reflect.Value) (size int) {
	switch v.Kind() {
	case reflect.String:
		for _, c := range []byte(v.String()) {
			if c < ' ' || c == '"' || c == '&' || c == '\'' || c == '<' || c == '>' || c == '\\' {
				// An escape such as \u003c adds five bytes.
				size += len("u003c")
			}
		}
		return size + v.Len()
	case reflect.Pointer, reflect.Interface:
		return escapedSize(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() {
				size += escapedSize(field)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return base64.StdEncoding.EncodedLen(v.Len())
		}
		for i := range v.Len() {
			size += escapedSize(v.Index(i))
		}
	case reflect.Map:
		for _, member := range v.Seq2() {
			size += escapedSize(member)
		}
	}
	return size
}

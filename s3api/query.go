package s3api

import "github.com/aureole-cloud/aureole/core/base/sigv4"

// query is a parsed query string. It preserves order and repeated parameters.
type query []sigv4.Param

// maxParams is the maximum number of parameters in a query. S3 has about sixty.
const maxParams = 256

// parseQuery splits and decodes a raw query. The signature is computed from the same result.
func parseQuery(raw string) (query, bool) {
	return sigv4.ParseQuery(nil, raw, maxParams)
}

// get returns the first value of a parameter.
func (q query) get(name string) string {
	for i := range q {
		if q[i].Name == name {
			return q[i].Value
		}
	}
	return ""
}

// has reports whether a parameter is present, with or without a value.
func (q query) has(name string) bool {
	for i := range q {
		if q[i].Name == name {
			return true
		}
	}
	return false
}

// lookup returns the first value of a parameter, and whether the parameter is present.
func (q query) lookup(name string) (string, bool) {
	for i := range q {
		if q[i].Name == name {
			return q[i].Value, true
		}
	}
	return "", false
}

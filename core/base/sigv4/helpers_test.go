package sigv4_test

import (
	"errors"

	"github.com/aureole-cloud/aureole/core/base/sigv4"
)

func reason(err error) sigv4.Reason {
	var e *sigv4.Error
	if errors.As(err, &e) {
		return e.Reason
	}
	return ""
}

func detail(err error, name string) string {
	var e *sigv4.Error
	if errors.As(err, &e) {
		return e.Detail(name)
	}
	return ""
}

// params decodes a query as front ends do.
func params(raw string) []sigv4.Param {
	list, _ := sigv4.ParseQuery(nil, raw, 1000)
	return list
}

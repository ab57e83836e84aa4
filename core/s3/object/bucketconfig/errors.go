// Package bucketconfig contains the configurations of buckets: it parses and checks them as S3 does, and decides which
// of their rules apply to a version of an object. It is pure: core/s3/object reads, writes and applies configurations.
package bucketconfig

import (
	"fmt"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// The reasons for errors.
const (
	InvalidArgument   errs.Reason = "InvalidArgument"
	InvalidRequest    errs.Reason = "InvalidRequest"
	MalformedDocument errs.Reason = "MalformedXML" // the structure is invalid
)

// Malformed returns the error for a configuration whose structure is invalid.
func Malformed() error {
	return errs.New(errs.Invalid, MalformedDocument,
		"The XML you provided was not well-formed or did not validate against our published schema")
}

// Argument returns an InvalidArgument error for a parameter.
func Argument(name string, value any, format string, args ...any) error {
	e := errs.New(errs.Invalid, InvalidArgument, format, args...)
	e.Detail = map[string]string{"ArgumentName": name, "ArgumentValue": fmt.Sprint(value)}
	return e
}

func invalidRequest(format string, args ...any) error {
	return errs.New(errs.Invalid, InvalidRequest, format, args...)
}

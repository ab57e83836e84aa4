package diskfile

import (
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// DiskError describes the problem with a disk image. Text is for the owner of the image and contains no local paths;
// Err is for the log.
type DiskError struct {
	Text string
	Err  error
}

// Error implements error.
func (e *DiskError) Error() string { return e.Text + ": " + e.Err.Error() }

// Unwrap returns Err, for errors.Is and errors.As.
func (e *DiskError) Unwrap() error { return e.Err }

// BadDiskError returns the error for a disk image that cannot be used or converted.
func BadDiskError(verb string, err error) error {
	text := "the server cannot read it"
	var d *DiskError
	if errors.As(err, &d) {
		text = d.Text
	}
	return &errs.E{Kind: errs.Invalid, Reason: "InvalidDiskImage", Msg: "The disk image cannot be " + verb + ": " +
		text + ".", Err: err}
}

package blob

import (
	"errors"
	"io"
)

// PipeWriter is a writer that can read from a pipe without copying the data. TCP sockets can do this with splice(2).
type PipeWriter interface {
	io.Writer
	// TakesPipes reports whether WritePipe can be used.
	TakesPipes() bool
	// WritePipe writes n bytes from the read end of a pipe, and returns how many were written. The pipe must have that
	// many.
	WritePipe(fd, n int) (int, error)
}

// minSpliced is the minimum length of a range that is sent through a pipe. For shorter ones a copy is faster.
const minSpliced = 256 << 10

// errNoSplice means that a range cannot be sent through a pipe and must be copied.
var errNoSplice = errors.New("blob: no splice")

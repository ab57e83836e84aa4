//go:build !linux || portable

package blob

import "context"

type pipes struct{}

func (*pipes) close() {}

func (r *Reader) splice(context.Context, PipeWriter, int64, int64) (int64, error) {
	return 0, errNoSplice
}

package local

import "github.com/cockroachdb/pebble/v2/vfs"

const (
	zeroPiece = 32 << 10
	zeroAhead = 8 * zeroPiece
)

// newLog is a log that does not reuse a file. A sync of new blocks must write the file's metadata too, even if they were
// preallocated. So zeros are written ahead of the records, and most syncs only overwrite blocks, as in a reused log.
type newLog struct {
	vfs.File
	written, zeroed int64
}

func (l *newLog) Write(p []byte) (int, error) {
	n, err := l.File.Write(p)
	l.written += int64(n)
	if err != nil || l.written < max(l.zeroed, zeroPiece) { // a log that stays short needs none
		return n, err
	}
	zeros := make([]byte, zeroPiece)
	for l.zeroed = l.written; l.zeroed < l.written+zeroAhead; l.zeroed += zeroPiece {
		_, _ = l.WriteAt(zeros, l.zeroed) // if it fails, the next records are appended
	}
	return n, nil
}

package pebbledb

import "github.com/cockroachdb/pebble/v2/vfs"

const (
	zeroPiece = 32 << 10
	zeroAhead = 8 * zeroPiece
)

// growingLog is a log that may grow beyond the end of its file. A sync of new blocks must write the file's metadata
// too, even if they were preallocated. So zeros are written ahead of the records, and most syncs only overwrite blocks.
//
// A reused file needs them too: the first logs after a start are short, and Pebble reuses them for long ones.
type growingLog struct {
	vfs.File
	written int64
	zeroed  int64 // end of the file
}

func newGrowingLog(f vfs.File) vfs.File {
	info, err := f.Stat()
	if err != nil {
		return f
	}
	return &growingLog{File: f, zeroed: info.Size()}
}

func (l *growingLog) Write(p []byte) (int, error) {
	n, err := l.File.Write(p)
	l.written += int64(n)
	if err != nil || l.written < max(l.zeroed, zeroPiece) { // a log that stays short needs no zero fill
		return n, err
	}
	zeros := make([]byte, zeroPiece)
	for l.zeroed = l.written; l.zeroed < l.written+zeroAhead; l.zeroed += zeroPiece {
		_, _ = l.WriteAt(zeros, l.zeroed) // if it fails, the next records are appended
	}
	return n, nil
}

package diskimage

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
)

// openRaw opens a raw disk of size bytes without qemu's tools, which a server with simulated instances may lack.
func openRaw(path string, size int64) (chunk.Source, error) {
	file, err := os.Open(path)
	if err != nil {
		return chunk.Source{}, err
	}
	return chunk.Source{Disk: file, List: func(yield func(int64, bool) bool) {
		for n := int64(0); n*chunk.Size < size; n++ {
			// Skip holes. If SEEK_DATA fails with anything but ENXIO (no more data), read the block anyway.
			if data, err := file.Seek(n*chunk.Size, unix.SEEK_DATA); errors.Is(err, unix.ENXIO) {
				return
			} else if err == nil {
				n = data / chunk.Size
			}
			if !yield(n, true) {
				return
			}
		}
	}}, nil
}

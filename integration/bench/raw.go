package main

import (
	"cmp"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// rawDisk prints the speed of a directory's disk without a server. No server that syncs its writes can be much faster.
func rawDisk(dir string) error {
	f, err := os.CreateTemp(dir, "raw")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	// rate appends and syncs blocks of the given size for two seconds, and returns the syncs per second.
	rate := func(size int) float64 {
		piece, start, n := harness.Bytes(1, size), time.Now(), 0
		for ; err == nil && time.Since(start) < 2*time.Second; n++ {
			_, werr := f.Write(piece)
			err = cmp.Or(werr, unix.Fdatasync(int(f.Fd())), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
		}
		return float64(n) / time.Since(start).Seconds()
	}
	unix.Sync()
	small, large := rate(4*kib), rate(16*mib)
	if err == nil {
		fmt.Printf("the disk alone, synced appends: %.0f/s of 4 KiB, %.0f MB/s in pieces of 16 MiB\n", small,
			large*16*mib/1e6)
	}
	return err
}

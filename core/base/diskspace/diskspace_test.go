package diskspace_test

import (
	"bytes"
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/storage/blob"
)

func TestReserveIsThatOfDevices(t *testing.T) {
	if diskspace.Reserve != blob.DefaultReserve {
		t.Errorf("the reserve is %d, want that of devices, %d", diskspace.Reserve, blob.DefaultReserve)
	}
}

func TestGuardEndsAFastWriterLongBeforeTheReserve(t *testing.T) {
	const size, perMillisecond = 50 << 30, 3 << 20
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		d := diskspace.Disk{Measure: func() (int64, int64, error) {
			return size - time.Since(began).Milliseconds()*perMillisecond, size, nil
		}}
		err := d.Guard(t.Context(), diskspace.Bulk, func(ctx context.Context) error {
			select {
			case <-ctx.Done():
			case <-time.After(time.Minute):
			}
			return ctx.Err()
		})
		s, _ := d.Space()
		if below := -s.Above(diskspace.Bulk); !errors.Is(err, syscall.ENOSPC) || below <= 0 || below > 16<<20 {
			t.Errorf("Guard returned %v at %d bytes below its level, want ENOSPC within 16 MiB", err, below)
		}
	})
}

func TestCopyStopsAboveItsLevel(t *testing.T) {
	const size, spare = 1 << 30, 10 << 20
	var file bytes.Buffer
	d := diskspace.Disk{Measure: func() (int64, int64, error) {
		return spare - diskspace.Space{Size: size}.Above(diskspace.Bulk) - int64(file.Len()), size, nil
	}}
	err := d.Copy(diskspace.Bulk, &file, bytes.NewReader(make([]byte, spare+1)))
	if !errors.Is(err, diskspace.ErrFull) || file.Len() > spare {
		t.Errorf("copying too much returned %v after %d bytes, want ErrFull after at most %d", err, file.Len(), spare)
	}
}

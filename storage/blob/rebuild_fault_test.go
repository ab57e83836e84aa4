package blob_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

func TestCompactedBlobOutlastsAReadErrorDuringARebuild(t *testing.T) {
	for from := range 4 { // the first call to the segment that fails
		fs := vfs.NewMem()
		o := options(fs)
		o.SegmentSize = 256 << 10
		r, kept, dropped := open(t, o), ref(1, 9_000), []blobref.Ref{ref(1, 9_000), ref(1, 9_000)}
		r.put(append(dropped, kept)...)
		testutil.Must(t, r.Delete(t.Context(), dropped...))
		if st := testutil.MustGet(r.Compact(t.Context(), blob.CompactOptions{}))(t); st.Moved != 1 {
			t.Fatalf("the compaction has moved %d blobs, want 1", st.Moved)
		}
		testutil.Must(t, r.Close())
		testutil.Must(t, fs.RemoveAll("dev/index"))

		faulty, calls := o, 0
		faulty.FS = errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if strings.HasSuffix(op.Path, ".seg") {
				if calls++; calls > from {
					return syscall.EIO
				}
			}
			return nil
		}))
		testutil.Must(t, open(t, faulty).Close())
		open(t, o).check(kept)
	}
}

package blob_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
)

// pipeSink accepts pipes like a socket. If limit is not 0, it fails after limit bytes.
type pipeSink struct {
	bytes.Buffer
	limit int
	piped int    // bytes that came through pipes
	after func() // if not nil, called after each pipe
}

var errSink = errors.New("the client has gone")

func (*pipeSink) TakesPipes() bool { return true }

func (s *pipeSink) WritePipe(fd, n int) (int, error) {
	p := make([]byte, n)
	if s.limit > 0 && s.Len()+n > s.limit {
		p = p[:s.limit-s.Len()]
	}
	for got := 0; got < len(p); {
		k, err := unix.Read(fd, p[got:])
		if err != nil || k == 0 {
			return got, errors.Join(errors.New("the pipe holds less than was said"), err)
		}
		got += k
	}
	s.Write(p)
	s.piped += len(p)
	if s.after != nil {
		s.after()
	}
	if len(p) < n {
		return len(p), errSink
	}
	return n, nil
}

// TestSplicedRangesAreVerified reads random ranges through pipes. The data must be equal to the written data, and reads
// must stop at the first damaged block.
func TestSplicedRangesAreVerified(t *testing.T) {
	o := options(vfs.Default)
	o.Dir, o.SegmentSize = filepath.Join(t.TempDir(), "dev"), 16<<20
	r := open(t, o)
	const size = 5<<20 + 12345
	b := ref(1, size)
	r.put(ref(1, 300_000), b)
	want := body(b.ID, size)
	rd := testutil.MustGet(r.Open(t.Context(), b))(t)
	defer rd.Close()

	i := testutil.MustGet(r.Stat(t.Context(), b))(t)
	file := testutil.MustGet(os.Open(filepath.Join(o.Dir, "segments", filepath.Base(segmentFile(i.Segment)))))(t)
	defer file.Close()

	rng := rand.New(rand.NewPCG(5, 5))
	for k := range 100 {
		off, end := rng.Int64N(size), rng.Int64N(size+1)
		off, end = min(off, end), max(off, end)
		if k == 0 {
			off, end = 0, size
		}
		if k%2 == 1 { // read from the disk
			testutil.Must(t, unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
		}
		var s pipeSink
		n, err := rd.WriteRange(t.Context(), &s, off, end-off)
		if err != nil || n != end-off || !bytes.Equal(s.Bytes(), want[off:end]) {
			t.Fatalf("range %d to %d: %d bytes, %v, as written: %v", off, end, n, err,
				bytes.Equal(s.Bytes(), want[off:end]))
		}
		if end-off >= 1<<20 && int64(s.piped) != n {
			t.Fatalf("range %d to %d: only %d bytes were spliced", off, end, s.piped)
		}
	}

	// If a client disconnects during a read, later reads must still be right.
	s := pipeSink{limit: 1_000_000}
	if n, err := rd.WriteRange(t.Context(), &s, 0, size); n != 1_000_000 || !errors.Is(err, errSink) {
		t.Errorf("a client that leaves after 1,000,000 bytes: %d, %v", n, err)
	}
	s = pipeSink{}
	if _, err := rd.WriteRange(t.Context(), &s, 0, size); err != nil || !bytes.Equal(s.Bytes(), want) {
		t.Errorf("the next client: %v, as written: %v", err, bytes.Equal(s.Bytes(), want))
	}

	const hurt = 21 // number of the damaged block
	at := i.Offset + 60 + int64(len(i.Owner)) + hurt*(65536+4) + 99
	flip(t, vfs.Default, file.Name(), at, 3)
	for _, off := range []int64{0, 70_000, 140_000, hurt * 65536, hurt*65536 + 500} {
		var s pipeSink
		var ce *blob.CorruptError
		n, err := rd.WriteRange(t.Context(), &s, off, size-off)
		good := max(hurt*65536, off)
		if !errors.As(err, &ce) || ce.Offset != hurt*65536 || off+n != good || !bytes.Equal(s.Bytes(), want[off:good]) {
			t.Errorf("from %d over damage at %d: %d bytes, %v", off, hurt*65536, n, err)
		}
	}
}

// TestSpliceStopsWhereTheFileIsTruncated cuts the segment while it is mapped. The reader gets the blocks before the
// cut, and an error.
func TestSpliceStopsWhereTheFileIsTruncated(t *testing.T) {
	const size, good = 3 << 20, 30 // good is a number of blocks
	for name, c := range map[string]struct{ keep, asked int64 }{
		"at a block":                  {0, size},
		"in a block":                  {20_000, size},
		"in a block, after the range": {20_000, good*65536 + 100},
		"in a checksum":               {65538, size},
	} {
		t.Run(name, func(t *testing.T) {
			o := options(vfs.Default)
			o.Dir, o.SegmentSize = filepath.Join(t.TempDir(), "dev"), 16<<20
			r, b := open(t, o), ref(1, size)
			r.put(b)
			i := testutil.MustGet(r.Stat(t.Context(), b))(t)
			rd := testutil.MustGet(r.Open(t.Context(), b))(t)
			defer rd.Close()
			s := pipeSink{after: func() {
				file := filepath.Join(o.Dir, "segments", filepath.Base(segmentFile(i.Segment)))
				if err := os.Truncate(file, i.Offset+60+int64(len(i.Owner))+good*(65536+4)+c.keep); err != nil {
					t.Error(err)
				}
			}}
			var ce *blob.CorruptError
			n, err := rd.WriteRange(t.Context(), &s, 0, c.asked)
			if !errors.As(err, &ce) || ce.Offset != good*65536 ||
				!bytes.Equal(s.Bytes(), body(b.ID, size)[:good*65536]) {
				t.Errorf("%d bytes, %v", n, err)
			}
		})
	}
}

// TestWaitingSplicesKeepFewPagesResident stops 30 readers in the middle of a blob. Only a few may keep pages of it
// resident.
func TestWaitingSplicesKeepFewPagesResident(t *testing.T) {
	const size, readers = 12 << 20, 30
	o := options(vfs.Default)
	o.Dir, o.SegmentSize = filepath.Join(t.TempDir(), "dev"), 16<<20
	r, b := open(t, o), ref(1, size)
	r.put(b)
	rd := testutil.MustGet(r.Open(t.Context(), b))(t)
	defer rd.Close()
	var all sync.WaitGroup
	defer all.Wait()
	waiting, resume := make(chan struct{}), make(chan struct{})
	defer close(resume)
	for range readers {
		s := &pipeSink{}
		s.after = func() {
			s.Reset()
			if s.piped > 5<<20 {
				s.after = s.Reset
				waiting <- struct{}{}
				<-resume
			}
		}
		all.Go(func() {
			if _, err := rd.WriteRange(t.Context(), s, 0, size); err != nil || s.piped != size {
				t.Errorf("%d bytes were spliced: %v", s.piped, err)
				waiting <- struct{}{}
			}
		})
		<-waiting
	}
	maps := testutil.MustGet(os.ReadFile("/proc/self/smaps"))(t)
	kib, found := 0, regexp.MustCompile(`(?s)/dev/segments/.*?Rss: +(\d+)`).FindAllSubmatch(maps, -1)
	for _, m := range found {
		n, _ := strconv.Atoi(string(m[1]))
		kib += n
	}
	if len(found) != readers || kib > 16<<10 {
		t.Errorf("%d mappings have %d KiB resident, want %d with at most 16 MiB", len(found), kib, readers)
	}
}

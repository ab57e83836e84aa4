package volumemirror_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

const farOffset = 5 << 20 // in another region of the write-intent log than offset 0

func (p *pair) track(ctx context.Context, epoch uint32) error {
	return p.Track(ctx, filepath.Join(p.first.Dir, "log"), epoch, p.inSync.Load())
}

// trackedPair returns a pair that is in sync, and the path of its local file.
func trackedPair(t *testing.T) (*pair, string) {
	p := newPair(t)
	check(t, p.track(t.Context(), 1))
	check(t, p.Write(t.Context(), "v.0", []byte("far"), farOffset))
	check(t, p.sync(t.Context(), nil))
	return p, filepath.Join(p.first.Dir, "v.0")
}

func overwrite(t *testing.T, f volumemirror.Files, text string) {
	file, err := os.OpenFile(filepath.Join(f.Dir, "v.0"), os.O_WRONLY, 0)
	check(t, err)
	_, err = file.WriteString(text)
	check(t, errors.Join(err, file.Close()))
}

func wantEnds(t *testing.T, f volumemirror.Files, start, end string) {
	t.Helper()
	if got := content(t, f)["v.0"]; !bytes.HasPrefix(got, []byte(start)) || !bytes.HasSuffix(got, []byte(end)) {
		t.Errorf("the file has %.5q…%q, want %q…%q", got, got[max(0, len(got)-3):], start, end)
	}
}

func TestFailedLocalDiskLeavesTheMirrorInSync(t *testing.T) {
	for _, connected := range []bool{true, false} {
		p, ctx := newPair(t), t.Context()
		check(t, p.track(ctx, 1))
		check(t, p.sync(ctx, nil))
		// As on a dead disk, the name is still listed, but all I/O fails.
		local := filepath.Join(p.first.Dir, "v.0")
		check(t, errors.Join(os.Remove(local), os.Symlink(local, local)))
		if !connected {
			p.cut()
		}
		for range 2 {
			if p.Write(ctx, "v.0", []byte("f"), 0) == nil || p.Flush(ctx, "v.0") == nil {
				t.Error("a change on a failed disk succeeded")
			}
		}
		if !p.inSync.Load() || p.Failure() == nil {
			t.Errorf("connected %t: in sync %t, failure %v; want an in-sync mirror and a failure",
				connected, p.inSync.Load(), p.Failure())
		}
	}
}

func TestTruncatedLocalFileLeavesTheMirrorAlone(t *testing.T) {
	for _, size := range []int64{0, farOffset} {
		for _, restart := range []bool{false, true} {
			p, local := trackedPair(t)
			check(t, p.Write(t.Context(), "v.0", []byte("end"), farOffset+3))
			check(t, os.Truncate(local, size))
			if restart {
				p.restart()
			}
			err := errors.Join(p.track(t.Context(), 1), p.sync(t.Context(), nil))
			if !errors.Is(err, volumemirror.ErrTruncated) || !p.inSync.Load() {
				t.Errorf("size %d: got %v, in sync %t; want ErrTruncated and in sync", size, err, p.inSync.Load())
			}
			wantEnds(t, p.second, "first", "end")
		}
	}
}

func TestCorruptionIsReportedAndNotCopied(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			p, _ := trackedPair(t)
			ctx := t.Context()
			check(t, p.Write(ctx, "v.0", []byte("valid"), 0))
			p.InSync()
			overwrite(t, p.first, "wrong")
			p.cut()
			check(t, p.Write(ctx, "v.0", []byte("new"), farOffset))
			if restart {
				p.restart()
				check(t, p.track(ctx, 1))
			}
			for range 2 {
				check(t, p.sync(ctx, nil))
				wantEnds(t, p.first, "wrong", "new")
				wantEnds(t, p.second, "valid", "new")
				if !p.diverged.Load() {
					t.Error("the copies differ, but are not recorded as diverged")
				}
			}

			p.inSync.Store(false) // the operator keeps the local copy
			check(t, p.track(ctx, 2))
			check(t, p.sync(ctx, nil))
			p.wantEqual(t)
		})
	}
}

func TestInterruptedWritesAndATruncatedMirrorAreRepaired(t *testing.T) {
	p, local := trackedPair(t)
	ctx := t.Context()
	check(t, p.Write(ctx, "v.0", []byte("later"), 0))
	check(t, p.Write(ctx, "v.0", []byte("grown"), 2*farOffset))
	check(t, p.Put(ctx, "v.1", []byte("layer")))
	// A power cut: only the mirror has these changes.
	overwrite(t, p.first, "first")
	check(t, errors.Join(os.Truncate(local, farOffset+3), os.Remove(filepath.Join(p.first.Dir, "v.1"))))
	p.restart()
	check(t, p.track(ctx, 1))
	check(t, p.sync(ctx, nil))
	p.wantEqual(t)

	check(t, os.Truncate(filepath.Join(p.second.Dir, "v.0"), 2))
	check(t, p.sync(ctx, nil))
	p.wantEqual(t)
}

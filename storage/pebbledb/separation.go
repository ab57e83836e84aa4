package pebbledb

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Value separation: a flush writes large values to blob files, and compactions copy only references to them. A blob
// file is removed with the last reference, or rewritten without its garbage.
const (
	// separatedLen is the size from which values are separated. The records that a listing reads are smaller.
	separatedLen = 2 << 10

	// referenceDepth limits the blob files that a table refers to; a compaction that would exceed it copies the values.
	// The manifest has an entry for each reference from a table to a file, so the limit bounds its size.
	referenceDepth = 250

	// Blob files are rewritten, the emptiest first, while more than this part of all their bytes is garbage. The usual
	// ratio rewrites at most three bytes for each byte that it frees.
	usualGarbage    = 0.25
	thoroughGarbage = 0.02

	rewritePause = time.Minute // after a rewrite has failed

	rewriteCategory vfs.DiskWriteCategory = "pebble-blob-file-rewrite"
)

// rewrites controls the rewrites of blob files. Pebble v2.1.7 runs one at a time, and does not recover well from a
// failed one. So the guard verifies the input before it lets Pebble create the output, and rewrites pause after a
// failure.
type rewrites struct {
	input    atomic.Uint64 // number of the file that is being rewritten
	resumeAt atomic.Int64  // Unix time in seconds; 0 unless rewrites are paused
	thorough atomic.Int32  // number of running calls of CollectGarbage
}

// SeparateValues enables value separation in the options of the database that uses the guard. o.EventListener must be
// set. report is called for each read that finds a blob file damaged, and must not block.
func (g *Guard) SeparateValues(o *pebble.Options, report func(*DamageError)) {
	g.report = report
	r := &g.rewrites
	o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{
			Enabled: true, MinimumSize: separatedLen, MaxBlobReferenceDepth: referenceDepth,
			TargetGarbageRatio: r.garbageRatio(),
		}
	}
	o.EventListener.BlobFileRewriteBegin = func(i pebble.BlobFileRewriteInfo) {
		r.input.Store(uint64(i.Input.DiskFileNum))
	}
	o.EventListener.BlobFileRewriteEnd = func(i pebble.BlobFileRewriteInfo) {
		switch {
		case i.Err == nil || errors.Is(i.Err, pebble.ErrCancelledCompaction):
			return
		case errors.Is(i.Err, ErrDamaged) || pebble.IsCorruptionError(i.Err):
			r.resumeAt.Store(math.MaxInt64) // Pebble would choose the same file until the database is repaired
		default:
			r.resumeAt.Store(time.Now().Add(rewritePause).Unix())
		}
		g.log.Error("cannot free the space of deleted values", "err", i.Err)
	}
}

func (r *rewrites) garbageRatio() float64 {
	switch {
	case r.resumeAt.Load() != 0:
		return 1 // no rewrites
	case r.thorough.Load() > 0:
		return thoroughGarbage
	}
	return usualGarbage
}

// ResumeRewrites ends the pause after a failed rewrite, if that is due. The owner of db must call it regularly.
func (g *Guard) ResumeRewrites(db *pebble.DB) {
	r := &g.rewrites
	if at := r.resumeAt.Load(); at != 0 && at <= time.Now().Unix() && r.resumeAt.CompareAndSwap(at, 0) {
		g.lookForRewrites(db)
	}
}

// lookForRewrites makes Pebble ask the policy again, which it does only after a flush or compaction.
func (g *Guard) lookForRewrites(db *pebble.DB) {
	if g.Err() == nil {
		_, _ = db.AsyncFlush() // fails only for a read-only database
	}
}

// createForRewrite creates the output of a rewrite, if the input is intact and the device has space. That is the last
// point at which Pebble handles an error. So the file is written like a log: a write waits for space, and any other
// error makes the guard fail.
func (g *Guard) createForRewrite(name string) (vfs.File, error) {
	if err := g.Err(); err != nil {
		return nil, err
	}
	input := g.PathJoin(g.dir, blobFileName(g.rewrites.input.Load()))
	if err := checkBlobFile(context.Background(), g.FS, input, g.report); err != nil {
		return nil, err
	}
	info, err := g.Stat(input)
	if err != nil {
		return nil, err
	}
	if usage, err := g.GetDiskUsage(g.dir); err == nil && usage.AvailBytes < uint64(info.Size()) {
		return nil, fmt.Errorf("rewrite %s: %w", input, syscall.ENOSPC)
	}
	f, err := g.FS.Create(name, rewriteCategory)
	if err != nil {
		return nil, err
	}
	return &guardFile{File: f, g: g, kind: logFile, name: g.PathBase(name)}, nil
}

// CollectGarbage rewrites the blob files of db without nearly all values that no table refers to. It gives up without
// an error when that makes no progress.
func (g *Guard) CollectGarbage(ctx context.Context, db *pebble.DB) error {
	const poll, timeout = 20 * time.Millisecond, 10 * time.Second
	g.rewrites.thorough.Add(1)
	defer g.rewrites.thorough.Add(-1)
	g.lookForRewrites(db)
	least, since := uint64(math.MaxUint64), time.Now()
	for time.Since(since) < timeout {
		m := db.Metrics().BlobFiles
		garbage := m.ValueSize - m.ReferencedValueSize
		if float64(garbage) <= g.rewrites.garbageRatio()*float64(m.ValueSize) {
			break
		}
		if garbage < least {
			least, since = garbage, time.Now()
		}
		if !g.pause(poll) || ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

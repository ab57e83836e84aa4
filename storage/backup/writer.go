package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// Options are the options of a new backup.
type Options struct {
	Created       time.Time       // when the snapshot was taken
	BinaryVersion string          // version of the binary
	Server        json.RawMessage // stored unchanged in the manifest
	Source        string          // see Manifest
	Settings      []string        // see Manifest

	Scheduled bool  // see Manifest
	Epoch     int64 // see Manifest

	// Signers sign the manifest.
	Signers Signers
	// Trusted reports whether an earlier backup is authentic; nil trusts all. The new backup reuses and signs a trusted
	// backup's entries for tables and blobs without reading the data.
	Trusted func(*Manifest) bool

	// Pace is called before n bytes are read, also concurrently; nil means no limit.
	Pace func(ctx context.Context, n int) error
}

// uploads is the number of pieces (content-addressed data files) of metadata that are written concurrently. Each needs
// a buffer of pieceSize.
const uploads = 2

// Writer writes one backup. It must not be used by several goroutines at once. The caller must call Close. The backup
// exists only after Finish.
type Writer struct {
	repo   *Repository
	opts   Options
	prev   *Manifest // the newest trusted backup that can be read; nil if there is none
	have   map[Hash]int64
	m      Manifest
	tables map[string]File // prev's sstables and blob files, by name
	unlock func() error
	held   context.Context // canceled when the lock of the repository is lost
	ctx    context.Context // canceled with held, and when a piece cannot be written

	prevTiered []Hash // the tiered index of the newest trusted backup that has one

	uploads  *errgroup.Group
	claiming sync.Mutex
	buffers  sync.Pool
	lost     map[blobref.ID]error // blobs without a readable replica
}

// Begin locks the repository, and reads which backups and pieces it has.
func (r *Repository) Begin(ctx context.Context, o Options) (_ *Writer, err error) {
	held, unlock, err := r.target.Lock(ctx)
	if err != nil {
		return nil, err
	}
	w := &Writer{
		repo: r, opts: o, held: held, unlock: unlock, tables: make(map[string]File), lost: make(map[blobref.ID]error),
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, unlock())
		}
	}()
	all, err := r.List(ctx)
	if err != nil {
		return nil, err
	}
	var last int64
	for _, l := range all {
		if l.Err == nil {
			// Clamp so that last+1 cannot overflow.
			last = min(l.Manifest.Number, math.MaxInt64-1)
		}
		if errors.Is(l.Err, ErrNewerFormat) {
			return nil, l.Err // otherwise this backup would be skipped, and everything written again
		}
		if l.Err == nil && (o.Trusted == nil || o.Trusted(l.Manifest)) {
			w.prev = l.Manifest
			if w.prev.Tiered != nil {
				w.prevTiered = w.prev.Tiered
			}
		}
	}
	// SSTable names are unique only within one metadata store.
	if w.prev != nil && w.prev.Source == o.Source {
		for _, f := range w.prev.Files {
			if pebbledb.Immutable(f.Name) {
				w.tables[f.Name] = f
			}
		}
	}
	if w.have, err = r.pieces(ctx); err != nil {
		return nil, err
	}
	if err := r.forgetDamaged(ctx, w.have); err != nil {
		return nil, fmt.Errorf("backup: check the damaged files of %s: %w", r.target, err)
	}
	w.uploads, w.ctx = errgroup.WithContext(held)
	w.uploads.SetLimit(uploads)
	w.buffers.New = func() any { b := make([]byte, 0, pieceSize); return &b }
	w.m = Manifest{
		Format: formatVersion, Created: o.Created.UTC().Truncate(time.Millisecond), BinaryVersion: o.BinaryVersion,
		Server: o.Server, Source: o.Source, Number: last + 1, Scheduled: o.Scheduled, Epoch: o.Epoch,
		Settings: o.Settings,
	}
	return w, nil
}

// Close unlocks the repository. Pieces that belong to no backup are reused by the next backup, or removed by Prune.
func (w *Writer) Close() error {
	err := w.uploads.Wait()
	if errors.Is(err, context.Canceled) {
		err = nil
	}
	return errors.Join(err, w.unlock())
}

func (w *Writer) pace(ctx context.Context, n int) error {
	if w.opts.Pace == nil {
		return ctx.Err()
	}
	return w.opts.Pace(ctx, n)
}

// claim returns the hash of a piece, and whether the caller must write it. It may be called concurrently.
func (w *Writer) claim(data []byte) (h Hash, isNew bool) {
	h = w.repo.hash(data)
	w.claiming.Lock()
	defer w.claiming.Unlock()
	if _, ok := w.have[h]; ok {
		return h, false
	}
	w.have[h] = int64(len(data))
	w.m.NewBytes += int64(len(data))
	return h, true
}

func (w *Writer) write(ctx context.Context, h Hash, data []byte) error {
	if err := w.repo.target.Put(ctx, pieceName(h), data); err != nil {
		return fmt.Errorf("backup: write to %s: %w", w.repo.target, err)
	}
	return nil
}

// put writes a piece in the background, unless it exists. done is called when data is no longer needed.
func (w *Writer) put(data []byte, done func()) (Hash, error) {
	h, isNew := w.claim(data)
	if !isNew || w.ctx.Err() != nil {
		done()
		return h, context.Cause(w.ctx)
	}
	w.uploads.Go(func() error {
		defer done()
		return w.write(w.ctx, h, data)
	})
	return h, nil
}

// has reports whether all pieces exist.
func (w *Writer) has(pieces []Hash) bool {
	for _, h := range pieces {
		if _, ok := w.have[h]; !ok {
			return false
		}
	}
	return true
}

// AddContent writes a small amount of data and returns its pieces.
func (w *Writer) AddContent(data []byte) ([]Hash, error) {
	h, err := w.put(data, func() {})
	return []Hash{h}, err
}

// logPiece is the piece size for write-ahead log files. A log only grows, so its earlier pieces are the same in the
// next backup.
const logPiece = 1 << 20

// AddFile adds the file at path as a file of the metadata store. SSTables and blob files never change, so one that
// an earlier backup has is not read again. Every other file is passed to check first.
func (w *Writer) AddFile(name, path string, check func(ctx context.Context, path string) error) error {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	file := File{Name: name, Size: info.Size(), Modified: info.ModTime().UTC()}
	w.m.Bytes += file.Size
	if old, ok := w.tables[name]; ok && old.Size == file.Size && old.Modified.Equal(file.Modified) &&
		w.has(old.Pieces) {
		w.m.Files = append(w.m.Files, old)
		return nil
	}
	if err := check(w.ctx, path); err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	size := pieceSize
	if strings.HasSuffix(name, ".log") {
		size = logPiece
	}
	for left := file.Size; left > 0; {
		n := int(min(left, int64(size)))
		if err := w.pace(w.ctx, n); err != nil {
			return err
		}
		b := w.buffers.Get().(*[]byte)
		*b = (*b)[:n]
		if _, err := io.ReadFull(f, *b); err != nil {
			return fmt.Errorf("backup: read %s: %w", path, err)
		}
		h, err := w.put(*b, func() { w.buffers.Put(b) })
		if err != nil {
			return err
		}
		file.Pieces = append(file.Pieces, h)
		left -= int64(n)
	}
	w.m.Files = append(w.m.Files, file)
	return nil
}

// SetKeys records how the backup contains the keys of the server.
func (w *Writer) SetKeys(k Keys) { w.m.Keys = k }

// Finish writes the manifest, which completes the backup. missing names the objects whose data the backup lacks.
func (w *Writer) Finish(missing []string) (*Manifest, error) {
	if err := w.uploads.Wait(); err != nil {
		return nil, err
	}
	w.m.Missing = missing
	// Check once more that no piece was removed in the meantime, in case the lock was not effective.
	have, err := w.repo.pieces(w.held)
	if err != nil {
		return nil, err
	}
	for h, size := range w.have {
		if now, ok := have[h]; !ok || now != size {
			return nil, damaged(pieceName(h), "it vanished while the backup ran; run it again")
		}
	}
	data, err := json.MarshalIndent(&w.m, "", " ")
	if err != nil {
		return nil, fmt.Errorf("backup: manifest: %w", err)
	}
	data = w.opts.Signers.sign(data)
	name := manifestName(w.m.Created, data)
	if err := w.repo.target.Put(w.held, name, data); err != nil {
		return nil, fmt.Errorf("backup: write to %s: %w", w.repo.target, err)
	}
	w.m.id = idOf(name)
	return &w.m, nil
}

package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
)

const (
	maxFile = 4 << 20 // bounds a file, because it is read as a whole
	maxOpen = 32      // maximum number of open files

	maxKeptLine = 256 << 10 // size of the largest buffer that is reused
)

// Log stores audit records in one directory per account, with one record per line. The name of a file is its number and
// its allotment, the per-caller share of the log's space that it is charged to. A Log is safe for concurrent use.
type Log struct {
	disks Disks
	dir   string // relative to each of the disks
	size  int64
	put   Put             // nil if the records are not delivered
	disk  *diskspace.Disk // nil if the free space does not matter

	delivering, searching chan struct{} // locks that a context can interrupt
	failing               atomic.Bool   // the last delivery has failed
	unwritten             atomic.Int64  // number of records that could not be written

	mu         sync.Mutex
	accounts   map[string]*account // "" is dir itself, where earlier versions wrote for all accounts
	largest    accountHeap
	allotments int   // total across all accounts
	used       int64 // bytes in all directories
	removed    int64 // records that were removed without having been delivered
	number     int64 // number of the newest file
	open       map[*file]*os.File
	dirty      map[string]bool // paths of files and directories that are not synced
	line       []byte          // buffer for the next record

	// The log is trimmed to limit bytes. Records that await delivery are removed only above hardLimit. See measure.
	limit, hardLimit int64
	held             int64 // high-water mark of used, capped at limit
	credit           int64 // bytes that may be written before free space is measured again
}

// file is a file of the log. Log.mu guards the fields that change.
type file struct {
	allotment *allotment
	path      string
	number    int64

	size, delivered int64 // bytes
	// The times of the oldest and the newest record, in milliseconds. For a file of an earlier process, last is 0 until
	// a search has read the file.
	first, last int64
}

// Open opens a log of about size bytes, or up to twice as many while put fails. put may be nil. The directory is
// created with the first record.
func Open(dir string, size int64, put Put) (*Log, error) { return open(plainDisk{}, dir, size, put) }

func open(disks Disks, dir string, size int64, put Put) (*Log, error) {
	l := &Log{
		dir: dir, size: size, put: put, delivering: make(chan struct{}, 1), searching: make(chan struct{}, 1),
		accounts: map[string]*account{}, open: map[*file]*os.File{}, dirty: map[string]bool{},
		limit: size, hardLimit: 2 * size, disks: disks,
	}
	for _, dir := range l.dirs() {
		if err := l.load(dir, ""); err != nil {
			return nil, fmt.Errorf("audit: %w", err)
		}
	}
	for _, a := range l.accounts {
		for _, s := range a.allotments {
			slices.SortFunc(s.files, func(a, b *file) int { return cmp.Compare(a.number, b.number) })
		}
	}
	return l, nil
}

func (l *Log) load(root, account string) error {
	dir := filepath.Join(root, account)
	entries, err := get(l.disks, dir, os.ReadDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var cursors []cursor
	for _, root := range l.dirs() {
		cursors = append(cursors, l.readCursor(filepath.Join(root, account)))
	}
	for _, e := range entries {
		number, allotment, _ := strings.Cut(strings.TrimSuffix(e.Name(), ".jsonl"),
			"-") // earlier versions had no allotments
		n, err := strconv.ParseInt(number, 10, 64)
		if err != nil {
			continue
		}
		info, err := get(l.disks, filepath.Join(dir, e.Name()), os.Lstat)
		if err == nil && !e.IsDir() {
			f := l.addFile(l.allotmentOf(account, allotment), filepath.Join(dir, e.Name()), n)
			l.grow(f, info.Size())
			for _, done := range cursors {
				f.delivered = max(f.delivered, done.of(f))
			}
		} else if err == nil && account == "" {
			err = l.load(root, e.Name())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Append assigns a record an ID and adds the record. If the log is full of records that must be delivered first, Append
// delivers some of them itself, which slows down a caller who floods the log.
func (l *Log) Append(ctx context.Context, r *Record) error {
	overdue, err := l.append(r)
	if err != nil {
		l.unwritten.Add(1)
		return fmt.Errorf("audit: %w", err)
	}
	if overdue != nil {
		ctx, cancel := context.WithTimeout(ctx, maxWait)
		defer cancel()
		l.failing.Store(l.deliverFiles(ctx, []*file{overdue}) != nil) // the next Deliver reports a lasting error
	}
	return nil
}

// append trims the log and writes r. If it returns a file, the caller should deliver that file to make room.
func (l *Log) append(r *Record) (overdue *file, err error) {
	// The account becomes a directory name, so it must be numeric.
	if _, err := strconv.ParseUint(r.Account, 10, 63); err != nil {
		return nil, fmt.Errorf("account: %w", err)
	}
	id, err := uuid.NewV7() // begins with the time, so the IDs order the records of all files and nodes
	if err != nil {
		return nil, err
	}
	r.ID = id.String()
	pieces, err := r.marshal()
	if err != nil {
		return nil, err
	}
	name := allotmentName(r, pieces)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.credit <= 0 {
		l.measure()
	}
	if overdue, err = l.trim(); err != nil {
		return nil, err
	}
	s := l.allotmentOf(r.Account, name)
	// Nobody waits while deliveries fail. Callers other than the file's own wait only from halfway to the hard limit.
	if overdue != nil && (l.failing.Load() || overdue.allotment != s && l.used < l.limit+(l.hardLimit-l.limit)/2) {
		overdue = nil // other callers need not wait yet
	}
	return overdue, l.write(s, pieces, millisOf(keyOfID(r.ID)))
}

// write appends a record to the allotment's newest file, or to a new file if that one is full. If the write fails, it
// tries the other disks.
func (l *Log) write(s *allotment, pieces [][]byte, millis int64) error {
	// A file holds a small part of what its allotment may keep, because files are removed as a whole. A file's number
	// is the time in milliseconds, so numbers grow even if somebody has removed all files.
	full := min(maxFile, max(max(s.used, l.limit/int64(l.allotments))/8, l.limit/maxFiles))
	if !s.growing || s.files[len(s.files)-1].size >= full {
		l.newFile(s, max(l.number+1, time.Now().UnixMilli()))
		s.growing = true
	}
	f := s.files[len(s.files)-1]
	line := l.line[:0]
	for _, p := range pieces {
		line = append(line, p...)
	}
	if line = append(line, '\n'); cap(line) <= maxKeptLine {
		l.line = line
	}
	err := l.writeTo(f, line)
	if err != nil && (len(l.dirs()) > 1 || !l.reachable(f.path)) {
		l.line = nil
		if f.size > 0 { // continue in a new file; the buffer was dropped because a hung write may still use it
			f = l.newFile(s, l.number+1)
		}
		err = l.onAnyDisk(func(dir string) error {
			f.path = l.newFilePath(dir, s, f.number)
			return l.writeTo(f, line)
		})
	}
	if err != nil {
		return err // the next record overwrites a record that a full disk has truncated
	}
	l.grow(f, int64(len(line)))
	f.include(millis)
	l.dirty[f.path], l.credit = true, l.credit-int64(len(line))
	return nil
}

// newFile adds an empty file to an allotment. The file is created when it is opened.
func (l *Log) newFile(s *allotment, number int64) *file {
	return l.addFile(s, l.newFilePath(l.dirs()[0], s, number), number)
}

// newFilePath returns the path of a new file.
func (l *Log) newFilePath(root string, s *allotment, number int64) string {
	dir := filepath.Join(root, s.account.name)
	l.dirty[dir], l.dirty[root] = true, true
	return filepath.Join(dir, fmt.Sprintf("%013d-%s.jsonl", number, s.name))
}

// writeTo writes at the end of a file.
func (l *Log) writeTo(f *file, data []byte) error {
	w, err := l.openFile(f)
	end := f.size
	if err == nil {
		err = l.disks.Call(f.path, func() error { _, err := w.WriteAt(data, end); return err })
	}
	if err != nil {
		_ = l.closeFile(f)
	}
	return err
}

// include extends a file's time range to cover a record.
func (f *file) include(millis int64) {
	if f.last == 0 || millis < f.first {
		f.first = millis
	}
	f.last = max(f.last, millis, 1)
}

func (l *Log) openFile(f *file) (w *os.File, err error) {
	if w = l.open[f]; w != nil {
		return w, nil
	}
	// At the limit, close an arbitrary file.
	for other := range l.open {
		if len(l.open) < maxOpen {
			break
		}
		err = l.closeFile(other)
	}
	if err != nil {
		return nil, err
	}
	flags := os.O_WRONLY | os.O_CREATE
	if f.size > 0 && len(l.dirs()) > 1 {
		flags = os.O_WRONLY // the disk may have been replaced
	}
	if w, err = get(l.disks, f.path, func(path string) (*os.File, error) {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return nil, err
		}
		return os.OpenFile(path, flags, 0o600)
	}); err == nil {
		l.open[f] = w
	}
	return w, err
}

func (l *Log) closeFile(f *file) error {
	w := l.open[f]
	if w == nil {
		return nil
	}
	delete(l.open, f)
	if !l.reachable(f.path) {
		go w.Close() // this may hang
		return nil
	}
	return l.disks.Call(f.path, w.Close)
}

// Sync makes the records durable.
func (l *Log) Sync() (failed error) {
	l.mu.Lock()
	dirty := l.dirty
	l.dirty, l.credit = map[string]bool{}, 0 // others may have filled the disk meanwhile
	for f := range l.open {
		if len(l.dirs()) > 1 || !l.reachable(f.path) { // so that no record goes to a disk that was unmounted
			_ = l.closeFile(f) // the sync reports errors
		}
	}
	l.mu.Unlock()
	for path := range dirty {
		err := l.disks.Call(path, func() error {
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			return errors.Join(f.Sync(), f.Close())
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) && l.reachable(path) {
			l.mu.Lock()
			l.dirty[path], failed = true, fmt.Errorf("audit: %w", err)
			l.mu.Unlock()
		}
	}
	return failed
}

// Close syncs and closes the log.
func (l *Log) Close() error {
	err := l.Sync()
	l.mu.Lock()
	defer l.mu.Unlock()
	for f := range l.open {
		err = errors.Join(err, l.closeFile(f))
	}
	return err
}

// Stats are the metrics of a Log.
type Stats struct {
	Used, Undelivered int64 // bytes; Undelivered is 0 if the records are not delivered at all
	// Records since the log was opened: those that could not be written, and those that were removed from the full log
	// without having been delivered.
	Unwritten, Removed int64
}

// Stats returns the current metrics.
func (l *Log) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := Stats{Used: l.used, Unwritten: l.unwritten.Load(), Removed: l.removed}
	for _, a := range l.accounts {
		for _, f := range a.files() {
			if l.put != nil {
				s.Undelivered += f.size - f.delivered
			}
		}
	}
	return s
}

// read returns the bytes of a file between two offsets. A file that is gone is empty.
func (l *Log) read(f *file, from, to int64) ([]byte, error) {
	if from == to { // the path of an empty file may still change
		return nil, nil
	}
	return get(l.disks, f.path, func(path string) ([]byte, error) { return readRange(path, from, to) })
}

func readRange(path string, from, to int64) ([]byte, error) {
	r, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer r.Close()
	data := make([]byte, to-from)
	n, err := r.ReadAt(data, from)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return data[:n], err
}

// acquire takes a lock that is a channel, and returns the function that releases the lock.
func acquire(ctx context.Context, c chan struct{}) (unlock func(), err error) {
	select {
	case c <- struct{}{}:
		return func() { <-c }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	maxFile = 4 << 20 // bounds a file, because it is read as a whole
	maxOpen = 8       // files

	maxKeptLine = 256 << 10 // size of the largest buffer that is reused
)

// Log has a directory for each account, of numbered files with one record per line. It is safe for concurrent use.
type Log struct {
	dir  string
	size int64

	mu       sync.Mutex
	accounts map[string]*accountFiles // by account; "" is dir itself, where earlier versions wrote for all accounts
	used     int64                    // bytes in all directories
	number   int64                    // of the newest file
	open     map[string]*os.File
	dirty    map[string]bool // paths of files and directories that are not synced
	line     []byte          // buffer for the next record
}

type accountFiles struct {
	files   []file // oldest first
	used    int64
	growing bool // this process wrote the last file, so the file ends with a whole line
}

// file identifies a log file and the offset of its end.
type file struct {
	path string
	Position
}

// Position is a place between two records.
type Position struct{ File, Offset int64 }

// Open opens a log of about size bytes. The directory is created with the first record.
func Open(dir string, size int64) (*Log, error) {
	l := &Log{
		dir: dir, size: size, accounts: map[string]*accountFiles{}, open: map[string]*os.File{},
		dirty: map[string]bool{},
	}
	if err := l.load(""); err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	return l, nil
}

func (l *Log) load(account string) error {
	entries, err := os.ReadDir(filepath.Join(l.dir, account))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		n, err := strconv.ParseInt(strings.TrimSuffix(e.Name(), ".jsonl"), 10, 64)
		if err != nil {
			continue
		}
		info, err := e.Info()
		if err == nil && !e.IsDir() {
			d := l.filesOf(account)
			d.files = append(d.files, file{filepath.Join(l.dir, account, e.Name()), Position{n, info.Size()}})
			d.used, l.used, l.number = d.used+info.Size(), l.used+info.Size(), max(l.number, n)
		} else if err == nil && account == "" {
			err = l.load(e.Name())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) filesOf(account string) *accountFiles {
	if l.accounts[account] == nil {
		l.accounts[account] = new(accountFiles)
	}
	return l.accounts[account]
}

// Append adds a record.
func (l *Log) Append(r *Record) error {
	if _, err := strconv.ParseUint(r.Account, 10, 63); err != nil {
		return fmt.Errorf("audit: account: %w", err)
	}
	pieces, err := r.marshal()
	if err == nil {
		err = l.write(r.Account, pieces)
	}
	if err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	return nil
}

func (l *Log) write(account string, pieces [][]byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.trim(); err != nil {
		return err
	}
	// A file holds a small part of what its account may keep, because files are removed as a whole. A file's number is
	// the time in milliseconds, so numbers grow even if somebody has removed all files.
	d := l.filesOf(account)
	if !d.growing || d.files[len(d.files)-1].Offset >= min(maxFile, max(d.used, l.size/int64(len(l.accounts)))/8) {
		l.number = max(l.number+1, time.Now().UnixMilli())
		dir := filepath.Join(l.dir, account)
		d.files = append(d.files, file{filepath.Join(dir, fmt.Sprintf("%013d.jsonl", l.number)),
			Position{File: l.number}})
		d.growing, l.dirty[dir], l.dirty[l.dir] = true, true, true
	}
	last := &d.files[len(d.files)-1]
	f, err := l.openFile(last.path)
	if err != nil {
		return err
	}
	line := l.line[:0]
	for _, p := range pieces {
		line = append(line, p...)
	}
	if line = append(line, '\n'); cap(line) <= maxKeptLine {
		l.line = line
	}
	if _, err := f.WriteAt(line, last.Offset); err != nil {
		// the next record overwrites a record that a full disk has truncated
		return err
	}
	n := int64(len(line))
	last.Offset, d.used, l.used, l.dirty[last.path] = last.Offset+n, d.used+n, l.used+n, true
	return nil
}

// trim removes the oldest files of the accounts that use the most space, until the log fits its size.
func (l *Log) trim() error {
	for l.used > l.size {
		d := slices.MaxFunc(slices.Collect(maps.Values(l.accounts)), func(a, b *accountFiles) int {
			return cmp.Compare(a.used, b.used)
		})
		oldest := d.files[0]
		if err := os.Remove(oldest.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		d.files, d.used, l.used = d.files[1:], d.used-oldest.Offset, l.used-oldest.Offset
		d.growing = d.growing && len(d.files) > 0
		if err := l.closeFiles(); err != nil { // an open file would keep its space
			return err
		}
	}
	return nil
}

func (l *Log) openFile(path string) (f *os.File, err error) {
	if f = l.open[path]; f != nil {
		return f, nil
	}
	if len(l.open) == maxOpen {
		err = l.closeFiles()
	}
	if err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700)); err != nil {
		return nil, err
	}
	if f, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600); err == nil {
		l.open[path] = f
	}
	return f, err
}

func (l *Log) closeFiles() (err error) {
	for _, f := range l.open {
		err = errors.Join(err, f.Close())
	}
	clear(l.open)
	return err
}

// Sync makes the records durable.
func (l *Log) Sync() (failed error) {
	l.mu.Lock()
	dirty := l.dirty
	l.dirty = map[string]bool{}
	l.mu.Unlock()
	for path := range dirty {
		f, err := os.Open(path)
		if err == nil {
			err = errors.Join(f.Sync(), f.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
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
	return errors.Join(err, l.closeFiles())
}

func (l *Log) files(account string) []file {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(cmp.Or(l.accounts[account], new(accountFiles)).files)
}

// read returns a file up to its end. A file that is gone is empty.
func (f file) read() ([]byte, error) {
	data, err := os.ReadFile(f.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("audit: %w", err)
	}
	return data[:max(0, min(int64(len(data)), f.Offset))], nil
}

// Backward calls yield with the records of an account before a position, newest first, until it returns false. The zero
// position means the end. yield also gets the text of the record and the position after it.
func (l *Log) Backward(account string, before Position, yield func(r *Record, text []byte, after Position) bool) error {
	mark := []byte(`"recipientAccountId":"` + account) // avoids decoding the records of other accounts
	for _, end := range slices.Backward(append(l.files(""), l.files(account)...)) {
		if end.File == before.File {
			end.Offset = min(end.Offset, before.Offset)
		} else if before.File != 0 && end.File > before.File {
			continue
		}
		data, err := end.read()
		if err != nil {
			return err
		}
		for len(data) > 0 {
			start := bytes.LastIndexByte(data[:len(data)-1], '\n') + 1
			if line := bytes.TrimSpace(data[start:]); bytes.Contains(line, mark) {
				var r Record
				if json.Unmarshal(line, &r) == nil && r.Account == account &&
					!yield(&r, line, Position{end.File, int64(len(data))}) {
					return nil
				}
			}
			data = data[:start]
		}
	}
	return nil
}

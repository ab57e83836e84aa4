package audit

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Put stores an object.
type Put func(ctx context.Context, key string, body []byte) error

// maxWait limits how long Append may block to deliver records.
const maxWait = 10 * time.Second

// cursor is the content of a directory's delivery progress file.
type cursor struct {
	Bytes map[int64]int64 `json:",omitempty"` // keyed by the number of the file

	// Earlier versions delivered their files in order, up to this offset in the file with this number.
	File, Offset int64 `json:",omitempty"`
}

const cursorName = "delivered"

func (l *Log) readCursor(dir string) (c cursor) {
	text, err := get(l.disks, filepath.Join(dir, cursorName), os.ReadFile)
	if err != nil || json.Unmarshal(text, &c) != nil {
		return cursor{} // delivering twice is better than not delivering
	}
	return c
}

// of returns how many bytes of a file are delivered.
func (c cursor) of(f *file) int64 {
	n := c.Bytes[f.number]
	// Only files written by earlier releases have no allotment name.
	if f.allotment.name == "" && f.number < c.File {
		n = f.size
	} else if f.allotment.name == "" && f.number == c.File {
		n = c.Offset
	}
	return max(0, min(n, f.size))
}

// Deliver passes the records that have not been delivered yet to the log's Put, as objects with CloudTrail's keys and
// content. After an error or a crash it may deliver records again.
func (l *Log) Deliver(ctx context.Context) error {
	if l.put == nil {
		return nil
	}
	for _, files := range l.batches() {
		if err := l.deliverFiles(ctx, files); err != nil {
			l.failing.Store(true)
			return fmt.Errorf("audit: %w", err)
		}
		l.failing.Store(false)
	}
	return nil
}

// batches returns the files with records to deliver, in groups of one account and of a bounded size.
func (l *Log) batches() (all [][]*file) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(l.accounts)) {
		files := slices.DeleteFunc(l.accounts[name].files(), func(f *file) bool {
			return f.delivered == f.size || !l.reachable(f.path)
		})
		slices.SortFunc(files, func(a, b *file) int { return cmp.Compare(a.number, b.number) })
		for len(files) > 0 {
			n := 0
			for size := int64(0); n < len(files) && size < maxFile; n++ {
				size += files[n].size - files[n].delivered
			}
			all, files = append(all, files[:n]), files[n:]
		}
	}
	return all
}

// deliverFiles delivers the undelivered records in files, which all belong to one account.
func (l *Log) deliverFiles(ctx context.Context, files []*file) error {
	unlock, err := acquire(ctx, l.delivering)
	if err != nil {
		return err
	}
	defer unlock()
	var lines []byte
	ends := make([]int64, len(files))
	for i, f := range files {
		l.mu.Lock()
		from := f.delivered
		ends[i] = f.size
		l.mu.Unlock()
		data, err := l.read(f, from, ends[i])
		if err != nil {
			return err
		}
		if len(data) > 0 {
			lines = append(append(lines, data...), '\n') // a power failure may have torn the last line
		}
	}
	if err := deliver(ctx, lines, l.put); err != nil {
		return err
	}
	l.mu.Lock()
	for i, f := range files {
		f.delivered = ends[i]
	}
	l.mu.Unlock()
	return l.writeCursor(files[0].allotment.account.name)
}

// writeCursor records an account's delivery progress. The caller holds the lock l.delivering.
func (l *Log) writeCursor(name string) error {
	done := cursor{Bytes: map[int64]int64{}}
	l.mu.Lock()
	for _, f := range l.accounts[name].files() {
		done.Bytes[f.number] = f.delivered
	}
	l.mu.Unlock()
	text, _ := json.Marshal(done) // encoding numbers cannot fail
	return l.onAnyDisk(func(dir string) error {
		path := filepath.Join(dir, name, cursorName)
		return l.disks.Call(path, func() error {
			if err := os.WriteFile(path+".tmp", text, 0o600); err != nil {
				return err
			}
			return os.Rename(path+".tmp", path)
		})
	})
}

// deliver stores lines as one object for each account and day.
func deliver(ctx context.Context, lines []byte, put Put) error {
	names, records := map[string]string{}, map[string][][]byte{} // keyed by prefix
	for line := range bytes.Lines(lines) {
		r, ok := decode(line)
		if !ok {
			continue
		}
		prefix := "AWSLogs/" + r.Account + "/CloudTrail/" + r.Region + r.Time.Format("/2006/01/02/")
		id := strings.ReplaceAll(r.ID, "-", "")
		if names[prefix] == "" {
			names[prefix] = fmt.Sprintf("%s_CloudTrail_%s_%sZ_%s.json.gz", r.Account, r.Region,
				r.Time.Format("20060102T1504"), id[max(0, len(id)-16):]) // the end of an ID is random
		}
		records[prefix] = append(records[prefix], bytes.TrimSpace(line))
	}
	for prefix, name := range names {
		var body bytes.Buffer
		w := gzip.NewWriter(&body)
		_, err := fmt.Fprintf(w, "{\"Records\":[%s]}\n", bytes.Join(records[prefix], []byte(",")))
		if err := errors.Join(err, w.Close()); err != nil {
			return err
		}
		if err := put(ctx, prefix+name, body.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

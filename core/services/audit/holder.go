package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// copies holds the copies of the logs of other nodes, in the directories NODE/LOG. A copy has the files of its
// original, so it needs no limit of its own. The file NODE.time says up to when the copy is complete, and is kept after
// this node has adopted (taken over) the records.
type copies struct {
	disks Disks
	name  string // name of the directory in each of the disks
	dir   string // directory that is in use
	disk  diskspace.Disk

	changing lock.Mutex // held while files are changed
	closed   bool

	mu   sync.Mutex
	logs map[string]map[string]*Log // keyed by node and name; changed only with both locks
}

// plainName matches the names from another node that may become a part of a path.
var plainName = regexp.MustCompile(`^[\w-]*$`)

// open opens the copies on the first disk that works, unless they are open. After a change of the disk, the other nodes
// send their records again.
func (c *copies) open() (err error) {
	path := c.disks.Paths()[0]
	dir := filepath.Join(path, c.name)
	if dir == c.dir {
		return nil
	}
	c.mu.Lock()
	c.dir, c.disk.Dir, c.logs = dir, cmp.Or(path, c.disk.Dir), map[string]map[string]*Log{}
	c.mu.Unlock()
	entries, err := get(c.disks, dir, os.ReadDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if err == nil && e.IsDir() {
			err = c.add(e.Name())
		}
	}
	return err
}

// add opens the copy of a node, unless it is open.
func (c *copies) add(node string) (err error) {
	if c.logs[node] != nil {
		return nil
	}
	logs := map[string]*Log{}
	for _, name := range []string{managementLog, dataLog} {
		// A copy is never trimmed or delivered, so it needs neither a size nor a Put.
		if logs[name], err = open(oneDisk{c.disks}, filepath.Join(c.dir, node, name), 0, nil); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.logs[node] = logs
	return nil
}

func (c *copies) drop(node string) error {
	c.mu.Lock()
	delete(c.logs, node)
	c.mu.Unlock()
	return c.remove(filepath.Join(c.dir, node))
}

func (c *copies) remove(path string) error {
	return c.disks.Call(path, func() error { return os.RemoveAll(path) })
}

// close waits for the request in progress, and refuses further ones. A copy keeps no file open.
func (c *copies) close() {
	c.changing.Lock()
	defer c.changing.Unlock()
	c.closed = true
}

func (c *copies) nodes() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.logs))
}

// management returns the copy of a node's management log, or nil.
func (c *copies) management(node string) *Log {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.logs[node][managementLog]
}

func (c *copies) serve(m *message) (response message, err error) {
	if m.Node == "" || !plainName.MatchString(m.Node) || slices.ContainsFunc(m.Files, func(f fileState) bool {
		return !plainName.MatchString(f.ID.Account + f.ID.Allotment)
	}) {
		return response, errors.New("a name is not valid")
	}
	c.changing.Lock()
	defer c.changing.Unlock()
	if c.closed {
		return response, fs.ErrClosed
	}
	if err := c.open(); err != nil {
		return response, err
	}
	timeFile := filepath.Join(c.dir, m.Node+".time")
	switch m.Op {
	case opDrop:
		return response, errors.Join(c.remove(timeFile), c.drop(m.Node))
	case opComplete:
		text, err := m.Time.MarshalText()
		return response, cmp.Or(err, c.disks.Call(timeFile, func() error {
			if err := os.MkdirAll(filepath.Dir(timeFile), 0o700); err != nil {
				return err
			}
			return os.WriteFile(timeFile, text, 0o600)
		}))
	case opCopiedAt:
		text, err := get(c.disks, timeFile, os.ReadFile)
		if err == nil {
			err = response.Time.UnmarshalText(text)
		}
		return response, err
	}
	if err := c.add(m.Node); err != nil {
		return response, err
	}
	switch l := c.logs[m.Node][m.Log]; {
	case l != nil && m.Op == opList:
		response.Files, err = l.keepOnly(m.Files)
		return response, err
	case l != nil && m.Op == opWrite:
		return response, errors.Join(l.receive(m.Files, c.disk), l.Sync())
	}
	return response, fmt.Errorf("%q of the log %q is not known", m.Op, m.Log)
}

func (l *Log) filesByID() map[fileID]*file {
	all := map[fileID]*file{}
	for _, f := range l.files() {
		all[f.id()] = f
	}
	return all
}

// keepOnly removes the files of a copy that the original no longer has. It returns the copy's size of each listed file.
func (l *Log) keepOnly(listed []fileState) (have []fileState, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	rest, have := l.filesByID(), make([]fileState, len(listed))
	for i, state := range listed {
		if f := rest[state.ID]; f != nil {
			have[i].Size, f.delivered = f.size, min(state.Delivered, f.size)
			delete(rest, state.ID)
		}
	}
	for _, f := range rest {
		err = errors.Join(err, l.discard(f))
	}
	return have, err
}

// receive appends to the files of a copy.
func (l *Log) receive(batch []fileState, disk diskspace.Disk) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	files := l.filesByID()
	for _, state := range batch {
		if err := l.disks.Call(disk.Dir, func() error {
			return disk.Check(diskspace.Last, int64(len(state.Data)))
		}); err != nil {
			return err
		}
		f := files[state.ID]
		if f == nil {
			f = l.newFile(l.allotmentOf(state.ID.Account, state.ID.Allotment), state.ID.Number)
		}
		if f.size != state.Size {
			return fmt.Errorf("%s has %d bytes instead of %d", f.path, f.size, state.Size)
		}
		if err := errors.Join(l.writeTo(f, state.Data), l.closeFile(f)); err != nil {
			return err
		}
		l.grow(f, int64(len(state.Data)))
		// Resetting last makes the next search recompute the file's time range.
		f.delivered, f.last, l.dirty[f.path] = min(state.Delivered, f.size), 0, true
	}
	return nil
}

// moveTo moves the files of a node's copy to the logs of this node.
func (c *copies) moveTo(ctx context.Context, node string, own map[string]*Log) error {
	c.changing.Lock()
	defer c.changing.Unlock()
	if err := c.open(); err != nil {
		return err
	}
	for name, from := range c.logs[node] {
		if err := own[name].adopt(ctx, from); err != nil {
			return fmt.Errorf("adopt the records of node %s: %w", node, err)
		}
	}
	return c.drop(node)
}

// adopt moves the files of a copy into the log. They keep their allotments (per-caller shares of the log) and delivery
// progress.
func (l *Log) adopt(ctx context.Context, from *Log) error {
	unlock, err := acquire(ctx, l.delivering)
	if err != nil {
		return err
	}
	defer unlock()
	taken := map[int64]bool{} // file numbers must stay unique, because the delivery cursor is keyed by them
	l.mu.Lock()
	for _, f := range l.files() {
		taken[f.number] = true
	}
	l.mu.Unlock()
	from.mu.Lock()
	defer from.mu.Unlock()
	accounts := map[string]bool{}
	for _, f := range from.files() {
		id := f.id()
		for taken[id.Number] {
			id.Number++
		}
		if f.size > 0 {
			if err := l.adoptFile(f, id); err != nil {
				return err
			}
			taken[id.Number], accounts[id.Account] = true, true
		}
		if err := from.discard(f); err != nil {
			return err
		}
	}
	for name := range accounts {
		err = errors.Join(err, l.writeCursor(name))
	}
	return errors.Join(err, l.Sync())
}

func (l *Log) adoptFile(from *file, id fileID) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.allotmentOf(id.Account, id.Allotment)
	f := l.newFile(s, id.Number)
	slices.SortFunc(s.files, func(a, b *file) int { return cmp.Compare(a.number, b.number) })
	// Start a new file for the next record, instead of appending to an adopted one.
	s.growing = false
	if err := l.disks.Call(f.path, func() error {
		if err := os.MkdirAll(filepath.Dir(f.path), 0o700); err != nil {
			return err
		}
		return os.Rename(from.path, f.path)
	}); err != nil {
		return errors.Join(err, l.discard(f))
	}
	l.grow(f, from.size)
	f.delivered = from.delivered
	return nil
}

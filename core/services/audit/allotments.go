package audit

import (
	"bytes"
	"cmp"
	"container/heap"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
)

const (
	// refusedWeight is the factor applied to the bytes of rejected calls when choosing the largest allotment (a
	// caller's share of the log).
	refusedWeight = 4
	// Upper bounds, in bytes, of the small and medium record size classes.
	smallRecord, mediumRecord = 4 << 10, 32 << 10
	// maxFiles bounds the number of files: each file is charged 1/maxFiles of the log's size in addition to its
	// content.
	maxFiles = 32 << 10

	// minLimit is the number of bytes that a log may have on any disk, so that a full disk does not stop audit logging.
	minLimit = 1 << 20
	// measureAfter is the number of bytes that a log writes between two measurements of the free space.
	measureAfter = 256 << 10
)

// account holds one account's allotments.
type account struct {
	name       string
	allotments map[string]*allotment
	used       int64
	at         int // position in Log.largest
}

// accountHeap implements heap.Interface, with the largest account first.
type accountHeap []*account

func (h accountHeap) Len() int           { return len(h) }
func (h accountHeap) Less(i, j int) bool { return h[i].used > h[j].used }

func (h accountHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at, h[j].at = i, j
}

func (h *accountHeap) Push(a any) { *h = append(*h, a.(*account)) }

func (h *accountHeap) Pop() (last any) {
	*h, last = (*h)[:len(*h)-1], (*h)[len(*h)-1]
	return last
}

// allotment is a share of the log's space: the files with one caller's records of one kind and size class.
type allotment struct {
	account *account
	name    string
	files   []*file // oldest first
	used    int64
	growing bool // this process wrote the last file, so the file ends with a whole line
}

// allotmentName returns the name of the allotment for r, whose encoded form is the concatenation of line. Records of
// very different sizes have different allotments, so that a few large records cannot push out many small ones.
func allotmentName(r *Record, line [][]byte) string {
	kind := "changes"
	if r.ErrorCode != "" {
		kind = "refused"
	} else if r.ReadOnly {
		kind = "reads"
	}
	size := 0
	for _, piece := range line {
		size += len(piece)
	}
	if size > mediumRecord {
		kind += "-large"
	} else if size > smallRecord {
		kind += "-medium"
	}
	sum := sha256.Sum256([]byte(r.Caller))
	return fmt.Sprintf("%s-%x", kind, sum[:12])
}

func (s *allotment) weight() int64 {
	if strings.HasPrefix(s.name, "refused") {
		return refusedWeight * s.used
	}
	return s.used
}

// files returns the files of all allotments. a may be nil.
func (a *account) files() (all []*file) {
	if a != nil {
		for _, s := range a.allotments {
			all = append(all, s.files...)
		}
	}
	return all
}

// allotmentOf returns an allotment. If the allotment is new, the caller must add a file.
func (l *Log) allotmentOf(accountID, name string) *allotment {
	a := l.accounts[accountID]
	if a == nil {
		a = &account{name: accountID, allotments: map[string]*allotment{}, at: len(l.largest)}
		heap.Push(&l.largest, a)
		l.accounts[accountID] = a
	}
	if a.allotments[name] == nil {
		a.allotments[name] = &allotment{account: a, name: name}
		l.allotments++
	}
	return a.allotments[name]
}

func (l *Log) addFile(s *allotment, path string, number int64) *file {
	f := &file{allotment: s, path: path, number: number}
	s.files, l.number = append(s.files, f), max(l.number, number)
	l.charge(s, l.size/maxFiles)
	return f
}

func (l *Log) grow(f *file, n int64) {
	f.size += n
	l.charge(f.allotment, n)
}

func (l *Log) charge(s *allotment, n int64) {
	s.used, s.account.used, l.used = s.used+n, s.account.used+n, l.used+n
	heap.Fix(&l.largest, s.account.at)
}

// measure checks the free disk space and updates the size limits, so that the log does not grow into the disk's
// reserve. On a full disk the log keeps the space that it has had, and new records replace old ones.
func (l *Log) measure() {
	// credit is the number of bytes that may be written before the next measurement.
	l.credit = measureAfter
	if l.disk == nil {
		return
	}
	space, err := get(l.disks, cmp.Or(l.disks.Paths()[0], l.disk.Dir), func(path string) (diskspace.Space, error) {
		disk := *l.disk
		disk.Dir = path
		return disk.Space()
	})
	if err != nil {
		return // a disk that fails also fails the write, which is reported
	}
	possible := l.used + space.Above(diskspace.Last)
	// held is the high-water mark of the log's size.
	l.held = max(l.held, min(l.used, l.limit))
	l.limit = min(l.size, max(possible, l.held, minLimit))
	l.hardLimit = min(2*l.size, max(possible, l.limit+minLimit))
}

// trim removes the oldest files of the largest allotment of the largest account, until the log is within its limit. It
// stops at a file that must be delivered first, and returns that file, unless the log exceeds its hard limit.
func (l *Log) trim() (overdue *file, err error) {
	for l.used > l.limit {
		f := slices.MaxFunc(slices.Collect(maps.Values(l.largest[0].allotments)), func(a, b *allotment) int {
			return cmp.Compare(a.weight(), b.weight())
		}).files[0]
		// l.put is nil if the log is not delivered to a bucket.
		if l.put != nil && f.delivered < f.size && l.used <= l.hardLimit {
			return f, nil
		}
		if err := l.remove(f); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// remove removes a file, and counts its records that are not delivered.
func (l *Log) remove(f *file) error {
	lost, err := l.read(f, f.delivered, f.size)
	if err != nil { // a file that cannot be read must not stop the log
		// Count the unreadable file as one lost record.
		lost = []byte("\n")
	}
	if err := l.discard(f); err != nil {
		return err
	}
	l.removed += int64(bytes.Count(lost, []byte("\n")))
	return nil
}

// discard removes a file from the disk and from its allotment.
func (l *Log) discard(f *file) error {
	// An open file would keep its space.
	err := errors.Join(l.closeFile(f), l.disks.Call(f.path, func() error { return os.Remove(f.path) }))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && l.reachable(f.path) {
		return err
	}
	s := f.allotment
	l.charge(s, -f.size-l.size/maxFiles)
	if s.files = slices.DeleteFunc(s.files, func(other *file) bool { return other == f }); len(s.files) == 0 {
		delete(s.account.allotments, s.name)
		l.allotments--
	}
	if len(s.account.allotments) == 0 {
		delete(l.accounts, s.account.name)
		heap.Remove(&l.largest, s.account.at)
	}
	return nil
}

package local_test

import (
	"encoding/binary"
	"errors"
	"flag"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

var growthObjects = flag.Int("growth.objects", 48_000, "objects of 12 KiB that BenchmarkSmallObjects puts")

// countingFS counts the bytes that are written to files and read from them.
type countingFS struct {
	vfs.FS
	written, read atomic.Int64
}

type countingFile struct {
	vfs.File
	fs *countingFS
}

func (c *countingFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return countingFile{f, c}, nil
}

func (c *countingFS) Create(name string, k vfs.DiskWriteCategory) (vfs.File, error) {
	return c.wrap(c.FS.Create(name, k))
}

func (c *countingFS) ReuseForWrite(from, to string, k vfs.DiskWriteCategory) (vfs.File, error) {
	return c.wrap(c.FS.ReuseForWrite(from, to, k))
}

func (c *countingFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return c.wrap(c.FS.Open(name, o...))
}

func (f countingFile) Write(p []byte) (int, error) {
	f.fs.written.Add(int64(len(p)))
	return f.File.Write(p)
}

func (f countingFile) WriteAt(p []byte, off int64) (int, error) {
	f.fs.written.Add(int64(len(p)))
	return f.File.WriteAt(p, off)
}

func (f countingFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.read.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

// settle waits until flushes and compactions have ended.
func (c *countingFS) settle() {
	for before := int64(-1); before != c.written.Load(); time.Sleep(2 * time.Second) {
		before = c.written.Load()
	}
}

// objectKey returns the key of a row of object n. The keys of consecutive objects are far apart.
func objectKey(family byte, n int) []byte {
	return binary.BigEndian.AppendUint64([]byte{family}, uint64(n)*0x9e3779b97f4a7c15)
}

// newFileBytes returns the size of the files of a checkpoint that are not in seen, and adds them to it.
func newFileBytes(b *testing.B, st *local.Store, seen map[string]bool) (size int64) {
	dir := filepath.Join(b.TempDir(), "checkpoint")
	testutil.Must(b, st.Checkpoint(dir))
	for _, f := range testutil.MustGet(os.ReadDir(dir))(b) {
		if ext := filepath.Ext(f.Name()); !seen[f.Name()] || ext != ".sst" && ext != ".blob" {
			size += testutil.MustGet(f.Info())(b).Size()
		}
		seen[f.Name()] = true
	}
	testutil.Must(b, os.RemoveAll(dir))
	return size
}

// BenchmarkSmallObjects puts the rows of objects of 12 KiB with random keys into one shard. It reports the bytes
// written for each of their bytes, and the size of an incremental backup relative to a fifth more objects. Then it
// reads objects, deletes nine of ten, and reports which part of the space is still in use.
func BenchmarkSmallObjects(b *testing.B) {
	const size, perCommit = 12 << 10, 16
	noise, n := random(1<<20), *growthObjects
	for b.Loop() {
		fsys := &countingFS{FS: vfs.Default}
		st := openDisk(b, func(c *local.Config) { c.FS, c.CacheBytes = fsys, 96<<20 })
		commit := func(from, to int, add func(batch *kv.Batch, i int)) {
			for i := from; i < to; {
				batch := new(kv.Batch)
				for end := min(to, i+perCommit); i < end; i++ {
					add(batch, i)
				}
				testutil.MustGet(st.Commit(b.Context(), 1, batch))(b)
			}
			fsys.settle()
		}
		put := func(batch *kv.Batch, i int) {
			batch.Put(objectKey('O', i), noise[rand.N(1<<19):][:120])
			batch.Put(objectKey('B', i), noise[rand.N(1<<19):][:size])
		}
		commit(0, n, put)
		b.ReportMetric(float64(fsys.written.Load())/float64(n*size), "written/byte")
		seen := make(map[string]bool)
		newFileBytes(b, st, seen)
		b.ReportMetric(float64(len(seen)), "files")
		commit(n, n+n/5, put)
		b.ReportMetric(float64(newFileBytes(b, st, seen))/float64(n/5*size), "backup/byte")

		const reads = 20_000
		start := time.Now()
		for range reads {
			testutil.MustGet(st.Get(b.Context(), 1, objectKey('B', rand.N(n))))(b)
		}
		b.ReportMetric(float64(time.Since(start).Microseconds())/reads, "µs/read")

		full := st.Usage().DiskBytes
		commit(0, n+n/5, func(batch *kv.Batch, i int) {
			if i%10 != 0 {
				batch.Delete(objectKey('O', i))
				batch.Delete(objectKey('B', i))
			}
		})
		time.Sleep(10 * time.Second) // the interval at which the store looks for deleted rows
		fsys.settle()
		b.ReportMetric(float64(st.Usage().DiskBytes)/float64(full), "space-left")
	}
}

var (
	growthRecords = flag.Int("growth.records", 12_500_000, "records that BenchmarkPutAmongManyRecords loads")
	growthCache   = flag.Int64("growth.cache", 40, "its initial cache in MiB")
	growthLimit   = flag.Int64("growth.limit", 1024, "the limit of that cache in MiB")
)

// loadRecords replaces shard 1 with n records. Record i has the key benchKey(2 * i).
func loadRecords(t testing.TB, st *local.Store, n int) {
	noise, i := random(1<<20), 0
	var key []byte
	value := make([]byte, fsm.RevisionLen+120)
	testutil.Must(t, st.Import(t.Context(), 1, 1, func() ([]byte, []byte, error) {
		if i++; i > n {
			return nil, nil, io.EOF
		}
		key = fsm.AppendKey(key[:0], 1, benchKey(uint64(2*i)))
		copy(value[fsm.RevisionLen:], noise[rand.N(1<<19):][:40])
		return key, value, nil
	}))
}

// putNewRecords commits new records between those of loadRecords, as a PUT does. It returns the bytes that were read
// from files for each.
func putNewRecords(t testing.TB, st *local.Store, fsys *countingFS, among, puts int) float64 {
	before := fsys.read.Load()
	for range puts {
		b, key := new(kv.Batch), benchKey(uint64(2*rand.N(among)+1))
		b.IfAbsent(key)
		b.Put(key, make([]byte, 120))
		if _, err := st.Apply(t.Context(), 1, b, st.Position(1)+1); !errors.Is(err, kv.ErrConditionFailed) {
			testutil.Must(t, err)
		}
	}
	return float64(fsys.read.Load()-before) / float64(puts)
}

// BenchmarkPutAmongManyRecords reports the bytes that a PUT reads from files in a large store, once the cache is warm.
// It needs 60 bytes of disk space for each record.
func BenchmarkPutAmongManyRecords(b *testing.B) {
	const puts = 30_000
	fsys := &countingFS{FS: vfs.Default}
	st := openDisk(b, func(c *local.Config) {
		c.FS, c.CacheBytes, c.MaxCacheBytes = fsys, *growthCache<<20, *growthLimit<<20
	})
	loadRecords(b, st, *growthRecords)
	time.Sleep(11 * time.Second) // until the cache has been fitted to the rows
	putNewRecords(b, st, fsys, *growthRecords, 2*puts)
	for b.Loop() {
		start := time.Now()
		b.ReportMetric(putNewRecords(b, st, fsys, *growthRecords, puts), "B-read/put")
		b.ReportMetric(float64(time.Since(start).Microseconds())/puts, "µs/put")
	}
	b.ReportMetric(float64(st.Usage().CacheBytes>>20), "cached-MiB")
}

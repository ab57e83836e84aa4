package journal

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/ring"
)

var histories = flag.Int("histories", 2, "number of random histories")

const testShards, testSlice = 3, 16 << 10

type rowID struct {
	shard kv.Shard
	key   string
}

// server is a store with its journal, and a model of its rows.
type server struct {
	*testing.T
	random *rand.Rand
	disk   *vfs.MemFS
	pool   *blobpool.Pool
	keys   [][]byte
	writer *Writer
	rows   map[rowID]string
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newServer(t *testing.T, seed int) *server {
	b, err := ring.New(ring.DefaultConfig())
	check(t, err)
	id, err := b.Add(ring.Device{Node: "a", Name: "a", Weight: 1})
	check(t, err)
	rg, _, err := b.Build(time.Now(), 0)
	check(t, err)
	dev, err := blobpool.OpenLocal(t.Context(), blob.Options{Dir: "blobs", Device: id, FS: vfs.NewMem()})
	check(t, err)
	s := &server{T: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), disk: vfs.NewCrashableMem()}
	s.pool, err = blobpool.New(blobpool.DefaultConfig(), rg, map[blobref.DeviceID]blobpool.Device{id: dev})
	check(t, err)
	s.keys, s.rows = [][]byte{s.bytes(32)}, make(map[rowID]string)
	s.start(true)
	t.Cleanup(func() { check(t, errors.Join(s.writer.Replica.Close(), s.pool.Close(), dev.Close())) })
	return s
}

func storeOn(disk vfs.FS, changeLog bool) local.Config {
	c := local.Default("store")
	c.FS, c.Shards, c.ChangeLog, c.ReserveBytes, c.MemTableBytes = disk, testShards, changeLog, 0, 256<<10
	return c
}

// start starts the server, after a power cut if it was running.
func (s *server) start(changeLog bool) {
	if s.writer != nil {
		s.disk = s.disk.CrashClone(vfs.CrashCloneCfg{})
		check(s.T, s.writer.Replica.Close())
	}
	store, err := local.Open(storeOn(s.disk, changeLog))
	check(s.T, err)
	s.writer = &Writer{
		Store: store, Replica: store, Pool: s.pool, Interval: time.Second, SliceBytes: testSlice,
		Logger: slog.New(slog.DiscardHandler), MasterKeys: func(context.Context) ([][]byte, error) {
			return s.keys, nil
		},
	}
}

func (s *server) bytes(n int) []byte {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(s.random.Uint32())
	}
	return data
}

// write makes random commits.
func (s *server) write(commits int) {
	for range commits {
		n, b := s.random.IntN(100), new(kv.Batch)
		row := rowID{kv.Shard(s.random.IntN(testShards)), fmt.Sprintf("row%03d", n)}
		switch s.random.IntN(12) {
		case 0:
			b.Delete([]byte(row.key))
			delete(s.rows, row)
		case 1:
			end := fmt.Sprintf("row%03d", n+5)
			b.DeleteRange([]byte(row.key), []byte(end))
			maps.DeleteFunc(s.rows, func(r rowID, _ string) bool {
				return r.shard == row.shard && r.key >= row.key && r.key < end
			})
		case 2:
			row.key = "total"
			b.Add([]byte(row.key), int64(n))
			before, _ := kv.DecodeCounter([]byte(s.rows[row]))
			s.rows[row] = string(kv.EncodeCounter(before + int64(n)))
		default:
			s.rows[row] = string(s.bytes(s.random.IntN(800)))
			b.Put([]byte(row.key), []byte(s.rows[row]))
		}
		_, err := s.writer.Store.Commit(s.Context(), row.shard, b)
		check(s.T, err)
	}
}

// step runs a round, and reports whether the writer claims to be up to date.
func (s *server) step() bool {
	_, err := s.writer.Step(s.Context())
	check(s.T, err)
	return s.writer.lag.Load() == nil
}

func (s *server) catchUp() {
	for range 50 {
		if s.step() {
			return
		}
	}
	s.Fatal("the journal does not catch up")
}

// rebuild returns the rows and the disk of a rebuilt store.
func (s *server) rebuild() (map[rowID]string, *vfs.MemFS) {
	s.Helper()
	p, err := Find(s.Context(), s.pool, s.keys)
	check(s.T, err)
	rows, disk := make(map[rowID]string), vfs.NewCrashableMem()
	store, err := p.Restore(s.Context(), storeOn(disk, false))
	check(s.T, err)
	for shard := range kv.Shard(testShards) {
		check(s.T, kv.Read(s.Context(), store, shard, func(v kv.View) error {
			it := v.Scan(kv.ScanOptions{Lower: []byte("row")})
			for ok := it.First(); ok; ok = it.Next() {
				rows[rowID{shard, string(it.Key())}] = string(it.Value())
				if it.Revision() > v.Index() {
					s.Errorf("revision %d in a shard at %d", it.Revision(), v.Index())
				}
			}
			return it.Close()
		}))
	}
	check(s.T, store.Close())
	return rows, disk
}

func (s *server) segments() []segment {
	found, err := scanDevices(s.Context(), s.pool)
	check(s.T, err)
	return slices.SortedFunc(maps.Values(found), func(a, b segment) int {
		return cmp.Compare(a.Header.Sequence, b.Header.Sequence)
	})
}

// refusingStore commits nothing, as if the process were killed before the commit.
type refusingStore struct{ kv.Store }

func (refusingStore) Commit(context.Context, kv.Shard, *kv.Batch) (kv.Result, error) {
	return kv.Result{}, kv.ErrUnknownOutcome
}

func TestRebuiltStoreEqualsTheLastRound(t *testing.T) {
	for seed := range *histories {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := newServer(t, seed)
			s.write(200)
			s.catchUp()
			saved, current := maps.Clone(s.rows), true
			for n := range 40 {
				s.write(s.random.IntN(30))
				switch s.random.IntN(12) {
				case 0, 1:
					s.start(true)
				case 2: // as an offline command does
					s.start(false)
					s.write(3)
					s.start(true)
					current = false
				case 3:
					s.keys = append(s.keys, s.bytes(32))
				case 4:
					s.rows, s.disk = s.rebuild()
					s.start(true)
					current = false
				case 5:
					s.writer.Store = refusingStore{s.writer.Store}
					_, _ = s.writer.Step(t.Context()) // leaves segments that no row lists
					s.start(true)
				case 6:
					s.write(1200) // enough for a trim
				}
				if s.step() {
					saved, current = maps.Clone(s.rows), true
				} else if current {
					t.Fatalf("step %d: the journal has fallen behind", n)
				}
				if got, _ := s.rebuild(); !maps.Equal(got, saved) {
					t.Fatalf("step %d: the rebuilt store has other rows (%d, want %d)", n, len(got), len(saved))
				}
			}
		})
	}
}

func TestSpaceIsBounded(t *testing.T) {
	s := newServer(t, 0)
	for range 300 {
		s.write(50) // 4 MB in all, to rows of less than 100 kB
		s.step()
		var size int64
		for _, segment := range s.segments() {
			size += segment.Ref.Size
		}
		if size > 600_000 {
			t.Fatalf("the journal has %d bytes", size)
		}
	}
	for range 20 {
		s.step()
	}
	before := s.segments()
	s.step()
	if !slices.Equal(s.segments(), before) {
		t.Error("the journal of an idle store has changed")
	}
	s.writer.Interval = 0
	s.step()
	if n := len(s.segments()); n != 0 {
		t.Errorf("%d segments remain of a disabled journal", n)
	}
}

func TestLostSegmentIsReportedAndReplaced(t *testing.T) {
	s := newServer(t, 0)
	s.write(10)
	s.catchUp()
	first, n := maps.Clone(s.rows), len(s.segments())
	for range 2 {
		s.write(2)
		s.step()
	}
	check(t, s.pool.Delete(t.Context(), s.segments()[n].Ref))
	p, err := Find(t.Context(), s.pool, s.keys)
	check(t, err)
	if got, _ := s.rebuild(); !maps.Equal(got, first) || p.Skipped == nil {
		t.Errorf("got %d rows and the warning %v, want the %d from before the gap", len(got), p.Skipped, len(first))
	}
	for range n + 5 {
		s.step()
	}
	if got, _ := s.rebuild(); !maps.Equal(got, s.rows) {
		t.Error("the journal was not rewritten")
	}
}

func TestRetiredMasterKeyOpensNothing(t *testing.T) {
	s := newServer(t, 0)
	s.write(10)
	s.catchUp()
	s.keys = append(s.keys, s.bytes(32))
	s.catchUp()
	if _, err := Find(t.Context(), s.pool, s.keys[:1]); !errors.Is(err, ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

func TestOnlySegmentsOfFailedRoundsAreOrphans(t *testing.T) {
	s := newServer(t, 0)
	s.write(10)
	s.writer.Store = refusingStore{s.writer.Store}
	_, _ = s.writer.Step(t.Context())
	s.start(true)
	failed := s.segments()
	for _, overtaken := range []bool{false, true} {
		for _, segment := range s.segments() {
			live, err := Liveness{Store: s.writer.Store}.Live(t.Context(), segment.Header.encode(), segment.Ref)
			if want := !overtaken || !slices.Contains(failed, segment); live != want || err != nil {
				t.Errorf("live = %t, %v; want %t", live, err, want)
			}
		}
		s.step()
	}
}

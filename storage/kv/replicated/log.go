package replicated

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// The keys in a shard of Config.Log. The key of an entry is 'e' and its index. An entry that does not fit in one value
// continues under 'p', the index and the number of the piece.
const (
	keyTerm     = "CurrentTerm"  // named by the library
	keyVoteTerm = "LastVoteTerm" // named by the library
	keySnapshot = "Snapshot"

	pieceLen = 4 << 20

	// entriesPerSync limits the entries that share a sync of the log, and a round trip to a follower. The library holds
	// so many in memory for each follower that catches up, whatever their size.
	entriesPerSync = 512

	// Cache limits: the entries of the last two syncs are kept, and at least minCached, unless they are large.
	cachedEntries = 2 * entriesPerSync
	minCached     = 64
	cachedLen     = 24 << 10
)

func entryKey(index uint64) []byte { return binary.BigEndian.AppendUint64([]byte{'e'}, index) }

func pieceKey(index uint64, n int) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{'p'}, index), byte(n))
}

func appendEntry(m peer.Message, e *raft.Log) peer.Message {
	return m.Uint(e.Term, uint64(e.Type)).Bytes(e.Data)
}

// encoding returns an empty buffer in which to encode entries. The caller passes the buffer to st.encodings.Put after
// the entries were stored or sent. After an error the buffer may still be in use.
func (st *Store) encoding() *peer.Message {
	if m, ok := st.encodings.Get().(*peer.Message); ok && cap(*m) <= 2*messageLen {
		*m = (*m)[:0]
		return m
	}
	return new(peer.Message)
}

func decodeEntry(d *peer.Decoder, index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: d.Uint(), Type: raft.LogType(d.Uint()), Data: d.Bytes()}
}

// logStore implements raft.LogStore, raft.StableStore and raft.SnapshotStore with one shard of a local store. So the
// groups share syncs, and damage to a log can be distinguished from a crash.
//
// The Raft library panics when it cannot store its term or read a committed entry. Such errors make the node fail
// instead, and the library gets a harmless result: nothing that the library does afterwards is sent or applied.
type logStore struct {
	st       *Store
	shard    kv.Shard
	snapshot atomic.Pointer[raft.SnapshotMeta] // its Index is 0 if there is none
	// cutting serializes the recording of snapshots.
	cutting  contextMutex
	cache    [cachedEntries]atomic.Pointer[raft.Log]
	voteTerm []byte // held back until the candidate is set, so that both are written together
	writing  stopwatch

	arriving  func([]*raft.Log) // is told of entries before they are stored; may be nil
	lastCount int               // number of entries that StoreLogs got last
	oldest    uint64            // no earlier entry is cached
}

func openLog(st *Store, s kv.Shard) (*logStore, error) {
	l := &logStore{st: st, shard: s, cutting: make(contextMutex, 1)}
	meta := new(raft.SnapshotMeta)
	text, err := l.Get([]byte(keySnapshot))
	if err == nil && text != nil {
		err = json.Unmarshal(text, meta)
	}
	l.snapshot.Store(meta)
	return l, err
}

// commit writes a batch. On a full disk it waits for space.
func (l *logStore) commit(b *kv.Batch) error {
	for l.st.Err() == nil {
		switch _, err := l.st.cfg.Log.Commit(l.st.lifetime, l.shard, b); {
		case err == nil:
			return nil
		case errors.Is(err, kv.ErrNoSpace) && l.st.cfg.Log.Err() == nil:
			peer.Sleep(l.st.lifetime, l.st.cfg.Election)
		default:
			l.st.fail(fmt.Errorf("log of shard %d: %w", l.shard, err))
		}
	}
	return l.st.Err()
}

func (l *logStore) FirstIndex() (uint64, error) { return l.edge(kv.Iterator.First) }
func (l *logStore) LastIndex() (uint64, error)  { return l.edge(kv.Iterator.Last) }

func (l *logStore) edge(move func(kv.Iterator) bool) (index uint64, err error) {
	v, err := l.st.cfg.Log.View(l.st.lifetime, l.shard)
	if err != nil {
		return 0, err
	}
	it := v.Scan(kv.ScanOptions{Lower: []byte{'e'}, Upper: []byte{'e' + 1}})
	if move(it) {
		index = binary.BigEndian.Uint64(it.Key()[1:])
	}
	return index, errors.Join(it.Close(), v.Close())
}

func (l *logStore) GetLog(index uint64, out *raft.Log) error {
	e := l.cache[index%cachedEntries].Load()
	if e == nil || e.Index != index {
		var err error
		if e, err = l.read(l.st.lifetime, index); errors.Is(err, kv.ErrNotFound) {
			return raft.ErrLogNotFound
		} else if err != nil {
			l.st.fail(fmt.Errorf("log of shard %d, entry %d: %w", l.shard, index, err))
			e = &raft.Log{Index: index, Type: raft.LogNoop}
		}
	}
	*out = *e
	return nil
}

func (l *logStore) read(ctx context.Context, index uint64) (*raft.Log, error) {
	var r kv.View
	v, err := l.st.cfg.Log.Get(ctx, l.shard, entryKey(index))
	if len(v.Data) == pieceLen { // all pieces must be of one entry, even if it is being replaced
		if r, err = l.st.cfg.Log.View(ctx, l.shard); err != nil {
			return nil, err
		}
		defer r.Close()
		v, err = r.Get(entryKey(index))
	}
	d := peer.Decoder{Rest: v.Data}
	// A full piece is always followed by another, possibly empty.
	for n := 1; len(v.Data) == pieceLen; n++ {
		v, err = r.Get(pieceKey(index, n))
		d.Rest = append(d.Rest, v.Data...)
	}
	if err != nil {
		return nil, err
	}
	e := decodeEntry(&d, index)
	return e, d.Err
}

// has reports whether the log has the entry with an index and a term.
func (l *logStore) has(index, term uint64) bool {
	var e raft.Log
	return l.GetLog(index, &e) == nil && e.Term == term
}

func (l *logStore) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l *logStore) StoreLogs(entries []*raft.Log) error {
	l.writing.start()
	defer l.writing.stop()
	if l.arriving != nil {
		l.arriving(entries)
	}
	b, buf := new(kv.Batch), l.st.encoding()
	for _, e := range entries {
		if len(*buf) > messageLen {
			*buf = nil // start a new buffer, because growing this one would copy a lot
		}
		start := len(*buf)
		*buf = appendEntry(*buf, e)
		data := (*buf)[start:]
		// the first piece is written last, because it makes the entry exist
		for n := len(data) / pieceLen; n >= 0; n-- {
			if b.Len() >= pieceLen {
				if err := l.commit(b); err != nil {
					return err
				}
				b = new(kv.Batch)
			}
			key := entryKey(e.Index)
			if n > 0 {
				key = pieceKey(e.Index, n)
			}
			b.Put(key, data[n*pieceLen:min(len(data), (n+1)*pieceLen)])
		}
	}
	if err := l.commit(b); err != nil {
		return err
	}
	l.st.encodings.Put(buf)
	l.remember(entries)
	return nil
}

// remember caches entries that were just stored, and drops older ones.
func (l *logStore) remember(entries []*raft.Log) {
	if len(entries) == 0 {
		return
	}
	next := entries[len(entries)-1].Index + 1
	from := next - min(next, uint64(max(minCached, len(entries)+l.lastCount)))
	for i := l.oldest; i < min(from, l.oldest+cachedEntries); i++ {
		l.cache[i%cachedEntries].Store(nil)
	}
	l.oldest, l.lastCount = from, len(entries)
	for _, e := range entries {
		var kept *raft.Log
		if len(e.Data) <= cachedLen {
			kept = new(*e)
		}
		l.cache[e.Index%cachedEntries].Store(kept)
	}
}

// DeleteRange removes entries that conflict with the leader's. The beginning of the log is removed by trim.
func (l *logStore) DeleteRange(first, last uint64) error {
	b := new(kv.Batch)
	l.drop(b, first, last+1)
	return l.commit(b)
}

// trim removes the entries before an index, which must not be above that of the snapshot: the library compares the
// leader's log with the entry of the snapshot.
func (l *logStore) trim(first, before uint64) error {
	b := new(kv.Batch)
	l.drop(b, first, before)
	return l.commit(b)
}

// size estimates the bytes on the disk of the entries in [from, to).
func (l *logStore) size(from, to uint64) uint64 {
	log := l.st.cfg.Log
	return log.Size(l.shard, entryKey(from), entryKey(to)) + log.Size(l.shard, pieceKey(from, 0), pieceKey(to, 0))
}

// drop adds the deletion of the entries in [from, to) to b.
func (l *logStore) drop(b *kv.Batch, from, to uint64) {
	b.DeleteRange(entryKey(from), entryKey(to))
	b.DeleteRange(pieceKey(from, 0), pieceKey(to, 0))
	for i := range l.cache {
		l.cache[i].Store(nil)
	}
}

func (l *logStore) Get(key []byte) ([]byte, error) {
	v, err := l.st.cfg.Log.Get(l.st.lifetime, l.shard, key)
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil
	}
	return v.Data, err
}

func (l *logStore) GetUint64(key []byte) (uint64, error) {
	v, err := l.Get(key)
	if v == nil {
		return 0, err
	}
	n, err := kv.DecodeCounter(v)
	return uint64(n), err
}

// Set implements raft.StableStore. It writes the term and the candidate of a vote together. A crash between the two
// would give the vote of the new term to the candidate of an old one.
func (l *logStore) Set(key, value []byte) error {
	if string(key) == keyVoteTerm {
		l.voteTerm = slices.Clone(value)
		return nil
	}
	l.writing.start()
	defer l.writing.stop()
	b := new(kv.Batch)
	b.Put(key, value)
	if l.voteTerm != nil {
		b.Put([]byte(keyVoteTerm), l.voteTerm)
		l.voteTerm = nil
	}
	_ = l.commit(b) // see logStore
	return nil
}

func (l *logStore) SetUint64(key []byte, v uint64) error {
	return l.Set(key, kv.EncodeCounter(int64(v)))
}

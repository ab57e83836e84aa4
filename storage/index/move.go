package index

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ErrRefused means that the state of the cluster or of the database does not allow an operation.
var ErrRefused = errors.New("refused")

// Move moves all index shards to the database. See MoveNext.
func (s *Store) Move(ctx context.Context) error {
	for !s.External() {
		if err := s.MoveNext(ctx); err != nil {
			return err
		}
	}
	return nil
}

// MoveNext moves one embedded shard to the database and deletes its embedded rows. After the last shard, the object
// index is external. MoveNext may be interrupted anywhere, and repeated on any storage node.
//
// The error is ErrRefused if another move runs at the same time or, before the first shard, if some node does not
// confirm that it can use the database.
func (s *Store) MoveNext(ctx context.Context) error {
	err := s.moveNext(ctx)
	switch {
	case errors.Is(err, kv.ErrConditionFailed):
		return fmt.Errorf("%w: another move is running, or the database took more than %v for a cutover", ErrRefused,
			maxFreeze)
	case errors.Is(err, kv.ErrCompacted):
		return fmt.Errorf("%w: the shard changes faster than the database can apply the changes", ErrRefused)
	}
	return err
}

func (s *Store) moveNext(ctx context.Context) error {
	l, err := s.location(ctx)
	if err == nil && l.State == cluster.IndexEmbedded {
		err = s.beginMove(ctx, &l)
	}
	if err != nil || l.State == cluster.IndexExternal {
		return err
	}
	db, err := s.database(ctx)
	if err != nil {
		return err
	}
	moved, err := s.countMoved(ctx)
	if err != nil {
		return err
	}
	for shard := kv.Control + 1; int(shard) < s.Store.Shards(); shard++ {
		if !s.moved[shard].Load() {
			if err := s.moveShard(ctx, db, shard); err != nil {
				return fmt.Errorf("shard %d: %w", shard, err)
			}
			moved++
			break
		}
	}
	// The control shard never moves.
	if moved < s.Store.Shards()-1 {
		return nil
	}
	l.State = cluster.IndexExternal
	if err := s.setLocation(ctx, &l); err != nil {
		return err
	}
	s.cfg.Logger.Info("the index is in the external database")
	s.external.Store(true)
	s.Check(ctx)
	return nil
}

// beginMove prepares the database, and makes sure that every node checks shards for migration markers (see ownRow). A
// node does so if it is configured with a database, or found an IndexLocation.ID at startup. The ID is therefore
// recorded before the nodes are asked to confirm.
func (s *Store) beginMove(ctx context.Context, l *cluster.IndexLocation) error {
	if s.cfg.Connect == nil {
		return fmt.Errorf("%w: %w", ErrRefused, ErrNoDatabase)
	}
	l.ID = cmp.Or(l.ID, rand.Text())
	if err := s.setLocation(ctx, l); err != nil {
		return err
	}
	db, err := s.database(ctx)
	if err == nil {
		err = db.Create(ctx)
	}
	if err == nil {
		err = db.Health(ctx)
	}
	if err == nil {
		err = s.raiseHeads(ctx, db)
	}
	if err == nil {
		err = s.confirmNodes(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	l.State = cluster.IndexMoving
	return s.setLocation(ctx, l)
}

// raiseHeads records the heads of db (each shard's last commit index). An earlier attempt may have prepared another
// database under the same id. All heads then rise above those of that database, which from then on counts as an older
// copy.
func (s *Store) raiseHeads(ctx context.Context, db Database) error {
	recorded, _, err := s.recordedHeads(ctx)
	floor, end := slices.Max(recorded)+1, kv.Shard(Shards)
	// No heads are recorded, so this is the first attempt.
	if floor == 1 {
		end = 2 // one commit is enough for a later attempt to detect this one
	}
	if err == nil {
		err = raise(ctx, db, end, floor)
	}
	if err != nil {
		return err
	}
	return s.recordHeads(ctx, db)
}

func (s *Store) setLocation(ctx context.Context, l *cluster.IndexLocation) error {
	data, _ := json.Marshal(l) // cannot fail
	b := new(kv.Batch)
	b.IfRevision([]byte(cluster.IndexRow), l.Revision)
	b.Put([]byte(cluster.IndexRow), data)
	res, err := s.Store.Commit(ctx, kv.Control, b)
	l.Revision = res.Index
	return err
}

// mover moves one shard.
//
// No mover may write to the database once the shard has moved, however long that mover was suspended. So every write
// has the condition that ownRow in the database has the mover's token, and these two sequences exclude each other:
//
//	claim:   read the token; thaw the shard, unless it has moved; replace the token that was read
//	cutover: freeze the shard; replace the own token; mark the shard as moved, unless it was thawed
type mover struct {
	follower
	store *Store
	db    Database
	token []byte // nil if the row does not exist
}

func (s *Store) moveShard(ctx context.Context, db Database, shard kv.Shard) error {
	m := &mover{follower: follower{source: s.Store, shard: shard}, store: s, db: db}
	m.commit = m.load
	if err := m.start(ctx); err != nil {
		return err
	}
	m.watcher = newBacklog(ctx, m.watcher)
	defer m.watcher.Close()
	if err := m.claim(ctx); err != nil || s.moved[shard].Load() {
		return err
	}
	for m.cursor != endKey {
		if err := m.copyPage(ctx); err != nil {
			return err
		}
	}
	for range 100 { // catch up until the remaining lag is short enough to block commits for
		start := time.Now()
		head, err := headOf(ctx, s.Store, shard)
		if err == nil {
			err = m.replay(ctx, head)
		}
		if err != nil {
			return err
		} else if time.Since(start) < maxFreeze/10 {
			break
		}
	}
	return m.cutOver(ctx)
}

// claim makes m the only mover that may write the shard, unless the shard has already moved.
func (m *mover) claim(ctx context.Context) error {
	if err := m.store.verify(ctx, m.db, m.shard); err != nil {
		return err
	}
	v, err := m.db.Get(ctx, m.shard, []byte(ownRow))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	m.token = v.Data
	mark, err := m.store.readMarker(ctx, m.shard)
	if err == nil && !mark.moved && mark.revision != 0 {
		err = m.store.thaw(ctx, m.shard, mark)
	}
	if err != nil || mark.moved {
		return err
	}
	return m.replaceToken(ctx)
}

func (m *mover) replaceToken(ctx context.Context) error {
	b, token := new(kv.Batch), []byte(rand.Text())
	b.Put([]byte(ownRow), token)
	err := m.load(ctx, b, []kv.Index{1})
	m.token = token
	return err
}

// load writes a batch to the database, provided that m's token is still current. It keeps the shard's head above every
// revision and view index of the embedded shard so far.
func (m *mover) load(ctx context.Context, b *kv.Batch, revisions []kv.Index) error {
	if m.token == nil {
		b.IfAbsent([]byte(ownRow))
	} else {
		b.IfValue([]byte(ownRow), m.token)
	}
	return m.db.Load(ctx, m.shard, b, revisions, m.applied+1)
}

// copyPage copies the next page of rows. It writes only the rows that differ from an earlier attempt's copy.
func (m *mover) copyPage(ctx context.Context) error {
	p, err := m.nextPage(ctx)
	if err != nil {
		return err
	}
	missing := make(map[string]row, len(p.rows))
	for _, r := range p.rows {
		missing[r.key] = r
	}
	// Page through the database's rows in p's range, deleting stale ones and skipping identical ones.
	for have := (page{end: p.from}); have.end != p.end; {
		if have, err = readPage(ctx, m.db, m.shard, have.end, p.end); err != nil {
			return err
		}
		var deleted []row
		for _, r := range have.rows {
			if want, ok := missing[r.key]; !ok {
				deleted = append(deleted, row{key: r.key})
			} else if want.revision == r.revision && slices.Equal(want.value, r.value) {
				delete(missing, r.key)
			}
		}
		if err := m.write(ctx, deleted); err != nil {
			return err
		}
	}
	return m.write(ctx, slices.Collect(maps.Values(missing)))
}

// cutOver freezes the embedded shard, replays its last commits, and then marks it as moved and deletes its rows.
func (m *mover) cutOver(ctx context.Context) error {
	// Ignore cancellation: an interrupted cutover would block commits for maxFreeze.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*maxFreeze)
	defer cancel()
	b := new(kv.Batch)
	b.IfAbsent([]byte(ownRow))
	b.Put([]byte(ownRow), []byte(markerFrozen))
	frozen, err := m.source.Commit(kv.WithReserve(ctx, kv.ReserveAll), m.shard, b)
	if err != nil {
		return err
	}
	if err = m.replay(ctx, frozen.Index); err == nil {
		err = m.replaceToken(ctx)
	}
	if err == nil {
		err = m.store.recordHeads(ctx, m.db)
	}
	if err != nil {
		_ = m.store.thaw(ctx, m.shard, marker{revision: frozen.Index}) // if this fails, the next commit thaws the shard
		return err
	}
	b = new(kv.Batch)
	b.IfRevision([]byte(ownRow), frozen.Index)
	b.Put([]byte(ownRow), []byte(markerMoved))
	b.DeleteRange([]byte(firstKey), []byte(endKey))
	_, err = m.source.Commit(ctx, m.shard, b)
	return err
}

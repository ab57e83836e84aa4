package datadir

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// ErrOtherStore means that a data directory contains an outdated metadata store, or that of another server. Using it
// would lose data: blobs that it has no records for would be garbage collected as orphans.
var ErrOtherStore = errors.New("this is not the metadata store that was served last")

// Age is used to detect a stale or foreign copy of the metadata store. The number of starts of a server is recorded
// both in a row of the metadata store and in the manifest of the data directory.
type Age struct {
	Region string `json:"region"`
	Starts int64  `json:"starts"`
}

const AgeRow = "server.age"

// ParseRow reads the age from a row of the metadata store, if it is the row that contains it.
func (a *Age) ParseRow(s kv.Shard, row, value []byte) {
	if s == kv.Control && string(row) == AgeRow {
		_ = json.Unmarshal(value, a) // if this fails, the metadata store counts as one without an age
	}
}

// Check returns ErrOtherStore if the metadata store with this age does not belong to the data directory, or is older
// than the one that was served last.
func (a *Age) Check(dir *Dir) error {
	switch {
	case dir.Starts() == 0: // written by an older version, restored, or accepted by a repair
		return nil
	case a.Region != "" && a.Region != dir.ID():
		return fmt.Errorf("%s: %w: it belongs to another server's data", dir.Store(), ErrOtherStore)
	case a.Starts < dir.Starts():
		return fmt.Errorf("%s: %w: it is older, from start %d of %d", dir.Store(), ErrOtherStore, a.Starts,
			dir.Starts())
	}
	return nil
}

// checkAge is like Check, for an open store.
func checkAge(ctx context.Context, store kv.Store, dir *Dir) error {
	a, err := readAge(ctx, store)
	return errors.Join(err, a.Check(dir))
}

func readAge(ctx context.Context, store kv.Store) (a Age, err error) {
	v, err := store.Get(ctx, kv.Control, []byte(AgeRow))
	if errors.Is(err, kv.ErrNotFound) {
		return a, nil
	}
	a.ParseRow(kv.Control, []byte(AgeRow), v.Data)
	return a, err
}

// countStart counts a successful start in the metadata store and then in the data directory. So after a crash between
// the two, the metadata store has the higher number, which Check accepts.
func countStart(ctx context.Context, store kv.Store, dir *Dir) error {
	if dir.Membership() != nil {
		return dir.SetStarted(0) // the metadata store of a node is compared with its log instead
	}
	a, err := readAge(ctx, store)
	if err != nil {
		return err
	}
	next := Age{Region: dir.ID(), Starts: max(a.Starts, dir.Starts()) + 1}
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	var b kv.Batch
	b.Put([]byte(AgeRow), data)
	switch _, err := store.Commit(ctx, kv.Control, &b); {
	case errors.Is(err, kv.ErrNoSpace):
		next.Starts = a.Starts // a server must be able to start on a full disk, so that objects can be deleted
	case err != nil:
		return err
	}
	return dir.SetStarted(next.Starts)
}

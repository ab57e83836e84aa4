package fsm

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// FormatVersion is the version of the format that this binary writes. A change that older releases cannot read must
// increment it and add a [Migration] from the previous version.
const FormatVersion = 1

var (
	// ErrNewerFormat means that a newer release has written the metadata store. This binary must not change it.
	ErrNewerFormat = pebbledb.ErrNewerFormat
	// ErrShardMismatch means that the metadata store has another number of shards than requested.
	ErrShardMismatch = errors.New("store has another number of shards")
)

// Format describes the metadata store. It is written when the metadata store is created.
type Format struct {
	Version int `json:"version"` // version of the format
	Shards  int `json:"shards"`  // including the control shard; never changes
}

// Migration converts a store from one version of the format to the next. It may be interrupted by a crash and must then
// work again from the beginning. The new version is recorded only after Run has returned and its changes are synced.
type Migration struct {
	From int // converts to From+1
	Run  func(*pebble.DB) error
}

// Migrations returns the migrations for all versions before FormatVersion, in order.
func Migrations() []Migration { return nil }

func formatKey() []byte {
	return append(keys.AppendByte(keys.AppendUint16(nil, storeShard), classMeta), "format"...)
}

// ReadFormat returns the format of a store; false if the metadata store is new.
func ReadFormat(r Reader) (Format, bool, error) {
	v, closer, err := r.Get(formatKey())
	if errors.Is(err, pebble.ErrNotFound) {
		return Format{}, false, nil
	}
	if err != nil {
		return Format{}, false, fmt.Errorf("fsm: read format: %w", err)
	}
	defer closer.Close()
	var f Format
	if err := json.Unmarshal(v, &f); err != nil {
		return Format{}, false, fmt.Errorf("%w: format: %w", ErrCorrupt, err)
	}
	return f, true, nil
}

// EnsureFormat makes sure that db has the format want.Version. It initializes a new store, runs the migrations for an
// older one, and returns an error for a newer one. want.Shards is the number of shards for a new store. An existing one
// must have the same number, unless want.Shards is 0. It returns the resulting format.
func EnsureFormat(db *pebble.DB, want Format, migrations []Migration) (Format, error) {
	have, exists, err := ReadFormat(db)
	if err != nil {
		return Format{}, err
	}
	if !exists {
		if want.Shards < 1 || want.Shards > MaxShards {
			return Format{}, fmt.Errorf("fsm: %d shards: want 1 to %d", want.Shards, MaxShards)
		}
		return want, writeFormat(db, want)
	}
	if have.Version > want.Version {
		return Format{}, fmt.Errorf("%w: %d, this binary supports up to %d", ErrNewerFormat, have.Version, want.Version)
	}
	if have.Shards < 1 || have.Shards > MaxShards {
		return Format{}, fmt.Errorf("%w: format specifies %d shards", ErrCorrupt, have.Shards)
	}
	if want.Shards != 0 && want.Shards != have.Shards {
		return Format{}, fmt.Errorf("%w: %d, asked for %d", ErrShardMismatch, have.Shards, want.Shards)
	}
	for have.Version < want.Version {
		if err := migrateOne(db, &have, migrations); err != nil {
			return Format{}, err
		}
	}
	return have, nil
}

func migrateOne(db *pebble.DB, f *Format, migrations []Migration) error {
	for _, m := range migrations {
		if m.From != f.Version {
			continue
		}
		if err := m.Run(db); err != nil {
			return fmt.Errorf("fsm: migrate the metadata store from format %d: %w", f.Version, err)
		}
		f.Version++
		return writeFormat(db, *f)
	}
	return fmt.Errorf("fsm: no migration from format %d", f.Version)
}

// writeFormat writes the format with a sync. This also makes all earlier writes durable, because they come before it in
// the log.
func writeFormat(db *pebble.DB, f Format) error {
	v, err := json.Marshal(f)
	if err != nil {
		return fmt.Errorf("fsm: encode format: %w", err)
	}
	if err := db.Set(formatKey(), v, pebble.Sync); err != nil {
		return fmt.Errorf("fsm: write format: %w", err)
	}
	return nil
}

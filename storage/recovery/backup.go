package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// Options are the options of a backup.
type Options struct {
	DataDir    string // the first data directory
	Keys       string // backup.KeysSealed, KeysNone or KeysClear
	Passphrase string // for sealed keys
	// NewPassphrase allows a passphrase that differs from that of the server's earlier backups at the same destination.
	NewPassphrase bool
	Scheduled     bool // see backup.Manifest

	Rate    int64 // of reading; see Pace
	Log     *slog.Logger
	Network platform.Network // used to reach the devices of other nodes

	BinaryVersion string // version of the binary, for the manifest
	// References calls visit for every blob that a row in a view of an index shard refers to. name identifies the
	// object to which the blob belongs.
	References func(ctx context.Context, view kv.View, visit func(ref blobref.Ref, name string) error) error
	// TieredBlobs is like References, for the blobs that are in remote tiers. It may be nil.
	TieredBlobs func(ctx context.Context, view kv.View, visit func(TieredBlob) error) error
	// ReadTiered writes all of a tiered blob to w, or fails. If it is nil, the backup omits tiered data.
	ReadTiered func(ctx context.Context, locator []byte, w io.Writer) error
}

// ErrOtherPassphrase means that an earlier backup, whose ID follows in the message, was sealed with another passphrase.
var ErrOtherPassphrase = errors.New("this is not the passphrase of the earlier backup")

// maxMissing is the maximum number of objects without object data that a backup lists.
const maxMissing = 1000

// Backup copies a snapshot to a repository.
func Backup(ctx context.Context, repo *backup.Repository, s *Snapshot, o Options) (_ *backup.Manifest, err error) {
	manifest, err := datadir.ReadManifest(o.DataDir)
	if err != nil {
		return nil, err
	}
	manifest.Wrapping = nil // it would let the recovery passphrase be guessed
	server, err := json.Marshal(manifest)
	if err != nil {
		return nil, err
	}
	keys, err := newBackupKeys(o.DataDir, o.Keys)
	if err != nil {
		return nil, err
	}
	w, err := repo.Begin(ctx, backup.Options{
		Created: s.Taken, BinaryVersion: o.BinaryVersion, Server: server, Source: manifest.ID,
		Pace: Pace(o.Rate, s.Busy), Settings: s.Settings,
		Signers: keys.signers, Trusted: keys.signed, Scheduled: o.Scheduled, Epoch: s.Epoch,
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	if o.Keys == backup.KeysSealed && !o.NewPassphrase && !repo.Encrypted() {
		// With a mistyped passphrase the backup would be of no use, and nobody would notice before a restore.
		id, err := CheckPassphrase(ctx, repo, o.Passphrase, func(m *backup.Manifest) bool {
			return m.Source == manifest.ID
		})
		if errors.Is(err, backup.ErrPassphrase) {
			return nil, fmt.Errorf("%w %s", ErrOtherPassphrase, id)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := keys.addTo(w, o.Keys, o.Passphrase); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(s.Store)
	if err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	for _, f := range files {
		if !f.Type().IsRegular() {
			continue
		}
		if err := w.AddFile(f.Name(), filepath.Join(s.Store, f.Name()), checkFile); err != nil {
			return nil, err
		}
	}
	devices, closeAll, err := openDevices(s, manifest.ID, o)
	defer func() { err = errors.Join(err, closeAll()) }()
	if err != nil {
		return nil, err
	}
	if err := w.AddBodies(devices, s.Partitions); err != nil {
		return nil, err
	}
	lacking, err := followReferences(ctx, s, devices, w, o)
	if err != nil {
		return nil, err
	}
	return w.Finish(lacking)
}

// checkFile returns an error if a table or blob file of the metadata store is damaged. A backup with a damaged file
// would be useless.
func checkFile(ctx context.Context, path string) error {
	if !pebbledb.Immutable(path) {
		return nil // opening the copy verifies the metadata store's logs and manifest
	}
	return pebbledb.CheckFile(ctx, nil, path)
}

// missing lists the objects whose data is not in a backup.
type missing struct {
	names []string
	more  int
}

func (m *missing) add(name string) {
	switch {
	// This is another blob of the object that was just listed.
	case len(m.names) > 0 && m.names[len(m.names)-1] == name:
	case len(m.names) < maxMissing:
		m.names = append(m.names, name)
	default:
		m.more++
	}
}

func (m *missing) list() []string {
	if m.more > 0 {
		return append(m.names, fmt.Sprintf("and %d more", m.more))
	}
	return m.names
}

// followReferences adds the tiered data, and returns the names of objects whose data is not in the backup. It opens the
// snapshot's store, which must have been copied before.
func followReferences(
	ctx context.Context, s *Snapshot, devices []blobpool.Device, w *backup.Writer, o Options,
) (names []string, err error) {
	store, err := openStore(ctx, s.Store, o.Log)
	if err != nil {
		return nil, fmt.Errorf("cannot open the copy of the metadata store: %w", err)
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	var lacking missing
	look := func(ref blobref.Ref, name string) error {
		for _, d := range devices {
			if found, err := d.Find(ctx, ref); err == nil && len(found) > 0 && w.Lost(ref.ID) == nil {
				return nil
			}
		}
		lacking.add(name)
		return ctx.Err()
	}
	if err := eachShard(ctx, store, func(view kv.View) error { return o.References(ctx, view, look) }); err != nil {
		return nil, err
	}
	if o.TieredBlobs != nil {
		err = addTiered(ctx, store, w, s.Partitions, o, &lacking)
	}
	return lacking.list(), err
}

// eachShard calls read with a view of each index shard.
func eachShard(ctx context.Context, store kv.Store, read func(kv.View) error) error {
	for _, shard := range kv.IndexShards(store) {
		if err := kv.Read(ctx, store, shard, read); err != nil {
			return err
		}
	}
	return nil
}

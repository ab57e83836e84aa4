package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Reasons to refuse a restore before anything is written.
var (
	// ErrNoKeys means that the backup contains no keys and none were given.
	ErrNoKeys = errors.New("the backup holds no keys")
	// ErrNoPassphrase means that the keys are sealed and no passphrase was given.
	ErrNoPassphrase = errors.New("the backup's keys are encrypted, and no passphrase was given")
	// ErrOtherKey means that the given node key belongs to another server, or is from before a rotation.
	ErrOtherKey = errors.New("this node.key does not belong to the server that was backed up, or is older")
	// ErrIncomplete means that the backup lacks the data of some objects.
	ErrIncomplete = errors.New("the backup is incomplete")
)

// RestoreOptions are the options of a restore.
type RestoreOptions struct {
	// missing or empty directories; each becomes a device, and the first also gets the metadata store
	Data       []string
	Secrets         // if one is given, the backup must be signed with it
	Unsigned   bool // restore even after ErrUnsigned
	NoKeys     bool // do not restore keys; a server can start only after node.key has been added
	Incomplete bool // restore even if some object data is missing
	Log        *slog.Logger
	// Prepare changes the restored store before a server can start on it. It may be nil.
	Prepare func(context.Context, kv.Store) error
	// RecallTiered moves the tiered versions to the restored devices, and returns how many it has left in their tiers
	// because the backup lacks their data. If it is nil, all of them stay in their tiers.
	RecallTiered func(context.Context, Restored) (left int64, _ error)
}

// Restore restores a backup to new data directories.
func Restore(ctx context.Context, repo *backup.Repository, m *backup.Manifest, o RestoreOptions) (err error) {
	if !m.Complete() && !o.Incomplete {
		return fmt.Errorf("%w: it has no data for %s; --incomplete restores the rest", ErrIncomplete,
			strings.Join(m.Missing[:min(len(m.Missing), 5)], ", "))
	}
	if o.RecallTiered != nil && m.OmittedBytes > 0 && !o.Incomplete {
		return fmt.Errorf("%w: it was made without --include-tiered", ErrIncomplete)
	}
	var manifest datadir.Manifest
	if err := json.Unmarshal(m.Server, &manifest); err != nil || manifest.ID == "" {
		return fmt.Errorf("%w: %s: it does not name its server", backup.ErrDamaged, m.ID())
	}
	keys, err := restoreKeys(ctx, repo, m, &o)
	if err != nil {
		return err
	}
	r, err := datadir.BeginRestore(o.Data, m.ID())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	store := filepath.Join(o.Data[0], "store")
	if err := repo.RestoreFiles(ctx, m, store); err != nil {
		return err
	}
	if err := restoreDevices(ctx, repo, m, manifest.ID, store, &o); err != nil {
		return err
	}
	if err := writeKeys(o.Data[0], keys); err != nil {
		return err
	}
	return r.Finish(manifest)
}

// restoreKeys authenticates the backup and returns its keys. It is called before anything is written.
func restoreKeys(
	ctx context.Context, repo *backup.Repository, m *backup.Manifest, o *RestoreOptions,
) (map[string][]byte, error) {
	switch {
	case o.NoKeys || o.NodeKey != nil:
	case m.Keys.Method == backup.KeysNone:
		return nil, ErrNoKeys
	case m.Keys.Method == backup.KeysSealed && o.Passphrase == "":
		return nil, ErrNoPassphrase
	}
	keys, err := openKeys(ctx, repo, m, o.Secrets)
	if errors.Is(err, ErrUnsigned) && (o.Unsigned || !o.IsSet()) {
		err = nil
	}
	if o.NoKeys {
		keys = nil
	}
	return keys, err
}

// restoreDevices creates a device in each directory, replaces the ring's devices with them, and writes the blobs.
func restoreDevices(
	ctx context.Context, repo *backup.Repository, m *backup.Manifest, region, dir string, o *RestoreOptions,
) (err error) {
	store, err := openStore(ctx, dir, o.Log)
	if err != nil {
		return fmt.Errorf("cannot open the restored metadata store: %w", err)
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	// The original server may have started migrating to an external index database, and may be using it by now.
	if err := errors.Join(index.Forget(ctx, store), removeOthers(ctx, store, region)); err != nil {
		return err
	}
	if o.Prepare != nil {
		if err := o.Prepare(ctx, store); err != nil {
			return err
		}
	}
	var ids []blobref.DeviceID // ids of the new devices; the old ones belong to another server
	manager, err := repair.OpenManager(ctx, repair.ManagerConfig{
		Store: store, Pool: blobpool.DefaultConfig(), Logger: slog.New(slog.DiscardHandler), Ring: ring.DefaultConfig(),
		OpenDevice: func(ctx context.Context, d ring.Device) (blobpool.Device, error) {
			if !slices.Contains(ids, d.ID) {
				return nil, nil
			}
			if err := datadir.ClaimDevice(d.Hint, datadir.Device{Region: region, ID: uint16(d.ID)}, true); err != nil {
				return nil, err
			}
			return blobpool.OpenLocal(ctx, blob.Options{Dir: datadir.DeviceDir(d.Hint), Device: d.ID, Logger: o.Log})
		},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, manager.Close()) }()
	if ids, err = replaceDevices(ctx, manager, region, o.Data); err != nil {
		return err
	}
	for _, id := range ids {
		// ids is set now, so OpenDevice creates the device.
		if err := manager.Reopen(ctx, id); err != nil {
			return err
		}
	}
	pool := manager.Pool()
	err = repo.RestoreBodies(ctx, m, func(ctx context.Context, b *backup.Blob) error {
		w, err := pool.CreateAs(ctx, b.Ref, b.Owner)
		if err != nil {
			return err
		}
		defer w.Abort()
		for _, part := range b.Body {
			if _, err := w.Write(part); err != nil {
				return err
			}
		}
		return w.Commit(ctx)
	})
	if err != nil || o.RecallTiered == nil {
		return err
	}
	return recallTiered(ctx, repo, m, store, pool, o)
}

// replaceDevices adds a device for each directory to the ring and removes the old devices, in one step.
func replaceDevices(
	ctx context.Context, m *repair.Manager, node string, data []string,
) (ids []blobref.DeviceID, err error) {
	_, err = m.Change(ctx, func(b *ring.Builder) error {
		ids = nil      // the function may be called several times
		b.ChooseCode() // all blobs are written again
		old := b.Devices()
		for i, path := range data {
			d := ring.Device{Node: node, Name: filepath.Base(path), Hint: path, Weight: datadir.SizeGiB(path)}
			if len(old) == len(data) && old[i].Node == node {
				d.Zone = old[i].Zone
			}
			id, err := b.Add(d)
			if err != nil {
				return err
			}
			ids = append(ids, id)
		}
		for _, d := range old {
			if err := b.Remove(d.ID); err != nil {
				return err
			}
		}
		return nil
	})
	return ids, err
}

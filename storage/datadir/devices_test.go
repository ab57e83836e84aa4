package datadir_test

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// storage is the open storage of a server.
type storage struct {
	store   *datadir.Store
	devices *datadir.Devices
	close   func()
}

// startOn opens the store and the devices of the data directories in the order of a real start.
func startOn(t *testing.T, paths ...string) (_ *storage, err error) {
	ctx, log := t.Context(), slog.New(slog.DiscardHandler)
	var opened []io.Closer
	s := &storage{close: sync.OnceFunc(func() {
		for _, c := range slices.Backward(opened) {
			testutil.Must(t, c.Close())
		}
	})}
	t.Cleanup(s.close)
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	dir := testutil.MustGet(datadir.Open(paths...))(t)
	opened = append(opened, dir)
	testutil.MustGet(dir.NodeKey())(t)
	if s.store, err = datadir.OpenStore(ctx, dir, datadir.StoreConfig{Engine: local.Default(""), DataDirs: paths,
		Logger: log}); err != nil {
		return nil, err
	}
	opened = append(opened, s.store)
	if s.devices, err = datadir.OpenDevices(ctx, dir, datadir.DevicesConfig{Store: s.store, DataDirs: paths,
		Logger: log}); err != nil {
		return nil, err
	}
	opened = append(opened, s.devices)
	if err := s.devices.ApplyConfig(ctx); err != nil {
		return nil, err
	}
	return s, s.store.RecordStart(ctx)
}

func TestEmptyDirectoryIsNotTakenForItsDevice(t *testing.T) {
	first, second := t.TempDir(), t.TempDir()
	testutil.MustGet(startOn(t, first, second))(t).close()
	moved := filepath.Join(t.TempDir(), "moved")
	testutil.Must(t, os.Rename(second, moved))
	if _, err := startOn(t, first, second); !errors.Is(err, datadir.ErrDeviceMissing) {
		t.Fatalf("a start without the second of two devices returned %v, want ErrDeviceMissing", err)
	}
	s := testutil.MustGet(startOn(t, first, moved))(t)
	if all := s.devices.Manager.Ring().All(); len(all) != 2 || all[1].Hint != moved ||
		len(s.devices.Manager.Pool().Attached()) != 2 {
		t.Errorf("after a start with the moved directory the devices are %+v, want both open and the second at %s", all,
			moved)
	}
}

func TestServerStartsWithoutTheFirstOfThreeDirectories(t *testing.T) {
	paths := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	testutil.MustGet(startOn(t, paths...))(t).close()
	testutil.Must(t, os.RemoveAll(paths[0]))
	s := testutil.MustGet(startOn(t, paths...))(t)
	if got := s.devices.Manager.Pool().Usage(); got[0].Attached || !got[1].Works || !got[2].Works {
		t.Errorf("the devices are %+v, want only the first missing", got)
	}
	if s.store.Copies().Faults[paths[0]] == "" {
		t.Error("the store does not warn about its missing replica")
	}
}

func TestOnlyAnEmptyDirectoryBecomesADevice(t *testing.T) {
	own, foreign := t.TempDir(), t.TempDir()
	testutil.MustGet(startOn(t, foreign))(t).close()
	s := testutil.MustGet(startOn(t, own))(t)
	for path, want := range map[string]error{
		"relative": datadir.ErrUnusable, filepath.Join(own, "absent"): datadir.ErrUnusable,
		own: datadir.ErrDeviceExists, foreign: datadir.ErrDeviceExists, t.TempDir(): nil,
	} {
		if _, _, err := s.devices.Add(t.Context(), path, "", 0); !errors.Is(err, want) {
			t.Errorf("Add(%s) returned %v, want %v", path, err, want)
		}
	}
	if n := len(s.devices.Manager.Ring().All()); n != 2 {
		t.Errorf("the ring has %d devices, want 2", n)
	}
}

func TestDirectoryOfANewerClusterVersionIsRefused(t *testing.T) {
	path := t.TempDir()
	s := testutil.MustGet(startOn(t, path))(t)
	if got := s.store.KV.Version(); got != kv.BinaryVersion {
		t.Errorf("a single server has cluster version %d, want that of its program, %d", got, kv.BinaryVersion)
	}
	testutil.Must(t, cluster.ChangeRoster(t.Context(), s.store.KV, func(r *cluster.Roster) error {
		r.Version = kv.BinaryVersion + 1
		return nil
	}))
	s.close()
	if _, err := startOn(t, path); !errors.Is(err, cluster.ErrNewerVersion) {
		t.Errorf("starting on a directory of a newer version returned %v, want ErrNewerVersion", err)
	}
}

// Every start removes the directory snapshots of each device.
func TestDirectoryWithForeignSnapshotsBecomesNoDevice(t *testing.T) {
	s, path := testutil.MustGet(startOn(t, t.TempDir()))(t), t.TempDir()
	testutil.Must(t, os.MkdirAll(filepath.Join(path, "snapshots", "monday"), 0o700))
	if _, _, err := s.devices.Add(t.Context(), path, "", 0); !errors.Is(err, datadir.ErrForeign) {
		t.Errorf("Add returned %v, want ErrForeign", err)
	}
}

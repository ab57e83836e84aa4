package datadir_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

func TestDirectoryWithInstancesKeepsItsHypervisor(t *testing.T) {
	path, disks := t.TempDir(), t.TempDir()
	start := func(name, dir string, askedFor, wantAbandons bool, want error) {
		t.Helper()
		d := testutil.MustGet(datadir.Open(path))(t)
		defer d.Close()
		if abandons, err := d.UseHypervisor(name, dir, askedFor); !errors.Is(err, want) || abandons != wantAbandons {
			t.Errorf("a start with %s in %q returned %v, %v; want %v, %v", name, dir, abandons, err, wantAbandons, want)
		}
	}
	start("test", "", true, false, nil)
	start("off", "", false, false, nil)
	start("libvirt", disks, true, false, nil)

	instance := filepath.Join(disks, "instances", "i-1")
	testutil.Must(t, os.MkdirAll(instance, 0o700))
	start("off", "", false, false, datadir.ErrHasInstances)
	start("off", "", true, true, nil)
	start("test", disks, true, false, datadir.ErrHasInstances)
	start("libvirt", "", true, false, datadir.ErrHasInstances)
	start("libvirt", disks, true, false, nil)

	testutil.Must(t, os.Remove(instance))
	start("test", "", true, false, nil)
}

func TestOnlyTheFirstStartAfterAnUpgradeAnnouncesTheBarrier(t *testing.T) {
	for _, upgraded := range []bool{false, true} {
		path := t.TempDir()
		for start := range 2 {
			d := testutil.MustGet(datadir.Open(path))(t)
			if upgraded && start == 0 { // as the earlier version has left the directory
				testutil.MustGet(d.UseHypervisor("libvirt", "", true))(t)
			}
			if got := testutil.MustGet(d.RecordGuestIsolation())(t); got != (upgraded && start == 0) {
				t.Errorf("start %d of a directory with upgraded=%t reports a change: %t", start, upgraded, got)
			}
			testutil.MustGet(d.UseHypervisor("libvirt", "", true))(t)
			testutil.Must(t, d.Close())
		}
	}
}

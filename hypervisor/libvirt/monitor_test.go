//go:build system

package libvirt_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/libvirt"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The VM is saved before its guest has run, so the test costs no boot.
func TestEmulatorCannotChooseTheDirectoryThatIsClosed(t *testing.T) {
	t.Parallel()
	ctx, p := t.Context(), newProxy(t)
	testutil.Must(t, os.Symlink("/run/libvirt/qemu", filepath.Join(filepath.Dir(p.socket), "qemu")))
	other := testutil.MustGet(os.MkdirTemp("/tmp", "lv"))(t) // short enough to take the place of the true path
	t.Cleanup(func() { os.RemoveAll(other) })
	wantOpen := func(after string) {
		t.Helper()
		if mode := testutil.MustGet(os.Stat(other))(t).Mode().Perm(); mode != 0o755 {
			t.Errorf("after %s, another directory has the mode %o, want 755 as before", after, mode)
		}
		testutil.Must(t, os.Chmod(other, 0o755))
	}
	testutil.Must(t, os.Chmod(other, 0o755))
	name := fmt.Sprintf("dir-%08x", rand.Uint32())
	d := testutil.MustGet(libvirt.Open(ctx, libvirt.Config{Owner: "test-" + name, Socket: p.socket}))(t)
	s := spec(name, "")
	s.Memory, s.ConsoleLog = hypervisor.MinMemory, ""
	t.Cleanup(func() {
		clean := context.WithoutCancel(ctx)
		testutil.Must(t, errors.Join(d.Destroy(clean, name), d.Undefine(clean, name), d.Close()))
	})
	testutil.Must(t, errors.Join(d.Define(ctx, s), d.Start(ctx, name)))
	own := testutil.MustGet(filepath.Glob("/var/lib/libvirt/qemu/domain-*-" + name))(t)
	if len(own) != 1 {
		t.Fatalf("the directories of the emulator are %v, want one", own)
	}

	testutil.Must(t, errors.Join(os.Rename(own[0], own[0]+".true"), os.Symlink(other, own[0])))
	if d.Migrate(ctx, name, io.Discard) == nil {
		t.Error("a VM whose directory is a link was saved, want an error")
	}
	testutil.Must(t, errors.Join(os.Remove(own[0]), os.Rename(own[0]+".true", own[0])))
	wantOpen("the emulator has replaced its directory by a link")

	// The monitor describes its socket as "unix:PATH,server=on".
	truth, lie := `"unix:`+own[0]+"/monitor.sock", `"unix:`+other+"/monitor.sock"
	lie += strings.Repeat(",", len(truth)-len(lie))
	p.mu.Lock()
	p.edit = func(b []byte) { copy(b, bytes.ReplaceAll(b, []byte(truth), []byte(lie))) }
	p.mu.Unlock()
	if err := d.Save(ctx, name, io.Discard); err != nil {
		t.Errorf("saving a VM whose emulator names another directory returned %v, want no error", err)
	}
	wantOpen("the emulator has named it as its own")
	if mode := testutil.MustGet(os.Stat(own[0]))(t).Mode().Perm(); mode != 0o700 {
		t.Errorf("the directory of the emulator has the mode %o, want 700", mode)
	}
}

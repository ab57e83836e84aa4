//go:build system

package faultfs_test

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestDiskHasTheFaultThatWasSet(t *testing.T) {
	d := faultfs.New(t, t.TempDir(), 8<<20)
	write := func() string {
		out, _ := exec.Command("dd", "if=/dev/zero", "of="+d.Dir+"/f", "count=64", "conv=notrunc", "oflag=append",
			"status=none").CombinedOutput()
		return string(out)
	}
	if out := write(); out != "" {
		t.Fatalf("a write without a fault: %s", out)
	}
	release := faultfs.Fill(t, d.Backing)
	if out := write(); !strings.Contains(out, "No space") {
		t.Errorf("a write to a full disk: %q, want ENOSPC", out)
	}
	release()
	d.Set(faultfs.HangWrites)
	testutil.Must(t, exec.Command("cat", d.Dir+"/f").Run())
	done := make(chan string)
	go func() { done <- write() }()
	select {
	case out := <-done:
		t.Fatalf("a write to a hanging disk has ended: %q", out)
	case <-time.After(100 * time.Millisecond):
	}
	d.Set(faultfs.Fail)
	if out := <-done; !strings.Contains(out, "Input/output error") {
		t.Errorf("a write to a failed disk: %q, want EIO", out)
	}
}

// Pebble ingests a table by a hard link, and removes the first name while it reads the second.
func TestFileStaysReadableWhileAnotherLinkIsRemoved(t *testing.T) {
	d := faultfs.New(t, t.TempDir(), 8<<20)
	testutil.Must(t, os.WriteFile(d.Backing+"/kept", nil, 0o600))
	done := make(chan error, 1)
	go func() {
		var err error
		for n := 0; n < 3000 && err == nil; n++ {
			// After a stat during an unlink, Linux counts one link too few, and refuses links until the next stat.
			_, err = os.Stat(d.Dir + "/kept")
			err = errors.Join(err, os.Link(d.Dir+"/kept", d.Dir+"/other"), os.Remove(d.Dir+"/other"))
		}
		done <- err
	}()
	for len(done) == 0 && !t.Failed() {
		fd, err := syscall.Open(d.Dir+"/kept", syscall.O_RDONLY, 0)
		if err == nil {
			err = syscall.Close(fd)
		}
		if _, statErr := os.Stat(d.Dir + "/kept"); err != nil || statErr != nil {
			t.Errorf("open: %v, stat: %v; want success", err, statErr)
		}
	}
	testutil.Must(t, <-done)
}

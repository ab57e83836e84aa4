//go:build system

package libvirt_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// countingSector is a boot sector that keeps a counter in a register and in 112 pages. It prints "." periodically, or
// "X" once the counters differ.
const countingSector = "" +
	"\xfa\x31\xdb\xba\xf8\x03" + //         cli; xor bx, bx; mov dx, COM1
	"\xb8\x00\x10" + //                     round: mov ax, 0x1000
	"\x8e\xd8\x39\x1e\x00\x00\x75\x14" + // page: mov ds, ax; cmp [0], bx; jne differ
	"\xff\x06\x00\x00" + //                 inc word [0]
	"\x05\x00\x01\x3d\x00\x80\x75\xec" + // add ax, 0x100; cmp ax, 0x8000; jne page
	"\x43\x75\xe6" + //                     inc bx; jnz round
	"\xb0\x2e\xee\xeb\xe1" + //             mov al, '.'; out dx, al; jmp round
	"\xb0\x58\xee\xf4" //                   differ: mov al, 'X'; out dx, al; hlt

// slowBuffer accepts 1 MB per second, so that a migration needs several rounds.
type slowBuffer struct{ bytes []byte }

func (b *slowBuffer) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(len(p)) * time.Microsecond)
	b.bytes = append(b.bytes, p...)
	return len(p), nil
}

func TestMigrationLosesNoWrite(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		testutil.Must(t, err)
	}
	dir, err := os.MkdirTemp("", "move")
	must(err)
	defer os.RemoveAll(dir)
	disk := make([]byte, 1<<20)
	copy(disk, countingSector)
	copy(disk[510:], "\x55\xaa")
	must(os.WriteFile(filepath.Join(dir, "disk"), disk, 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	d := open(t, fmt.Sprintf("test-move-%08x", rand.Uint32()))
	defer d.Close()
	must(d.Prepare(ctx, dir))
	s := spec(fmt.Sprintf("move-%08x", rand.Uint32()), dir)
	s.Disks = []hypervisor.Disk{
		{Serial: "vol0123456789abcdef1", Path: filepath.Join(dir, "disk"), Format: hypervisor.Raw},
	}
	s.GuestAgent = true
	must(d.Define(ctx, s))
	defer func() {
		clean := context.WithoutCancel(ctx)
		must(errors.Join(d.Destroy(clean, s.Name), d.Undefine(clean, s.Name)))
	}()
	counts := func() {
		t.Helper()
		rw, err := d.Console(ctx, s.Name)
		must(err)
		defer rw.Close()
		defer context.AfterFunc(ctx, func() { rw.Close() })()
		must(d.Resume(ctx, s.Name))
		for output := []byte(nil); !bytes.HasSuffix(output, []byte("..")); {
			var c [1]byte
			_, err := rw.Read(c[:])
			output = append(output, c[0])
			if err != nil || c[0] == 'X' {
				t.Fatalf("the guest says %q: %v", output, err)
			}
		}
	}
	must(d.Start(ctx, s.Name))
	counts()
	var state slowBuffer
	must(d.Migrate(ctx, s.Name, &state))
	must(d.Destroy(ctx, s.Name))
	s.GuestAgent = false // the saved state decides
	must(d.Restore(ctx, s, bytes.NewReader(state.bytes)))
	counts()
}

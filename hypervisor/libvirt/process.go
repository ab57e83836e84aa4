package libvirt

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// Process implements hypervisor.Driver. libvirt has no call for it, but keeps a file for each emulator beside its
// socket.
func (d *Driver) Process(name string) (int, error) {
	text, err := os.ReadFile(filepath.Join(filepath.Dir(d.cfg.Socket), "qemu", name+".pid"))
	if err != nil {
		return 0, fmt.Errorf("%w: emulator of %s: %w", hypervisor.ErrNotFound, name, err)
	}
	pid, _ := strconv.Atoi(string(bytes.TrimSpace(text)))
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if !bytes.Contains(line, []byte("\x00guest="+name+",")) {
		return 0, fmt.Errorf("%w: the emulator of %s has ended, or is in another PID namespace", hypervisor.ErrNotFound,
			name)
	}
	return pid, nil
}

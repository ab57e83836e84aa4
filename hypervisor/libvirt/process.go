package libvirt

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// runFile returns the path of a file that the daemon keeps beside its socket while an emulator runs. Only root can
// write there.
func (d *Driver) runFile(name string) string {
	return filepath.Join(filepath.Dir(d.cfg.Socket), "qemu", name)
}

// Process implements hypervisor.Driver. libvirt has no call for it, but keeps a file for each emulator.
func (d *Driver) Process(name string) (int, error) {
	text, err := os.ReadFile(d.runFile(name + ".pid"))
	if err != nil {
		return 0, fmt.Errorf("%w: emulator of %s: %w", hypervisor.ErrNotFound, name, err)
	}
	pid, _ := strconv.Atoi(string(bytes.TrimSpace(text)))
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	// The PID file may be stale, so check that the process is this VM's QEMU.
	if !bytes.Contains(line, []byte("\x00guest="+name+",")) {
		return 0, fmt.Errorf("%w: the emulator of %s has exited, or is in another PID namespace",
			hypervisor.ErrNotFound,
			name)
	}
	return pid, nil
}

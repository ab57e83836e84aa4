package instance

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// hardwarePath returns the path of a file that describes the hardware of a hibernated guest. The saved memory has that
// too, but can be read only with the key of the root volume.
func (st *Store) hardwarePath(id string) string {
	return filepath.Join(st.cfg.Dir.Instance(id), "hardware")
}

func (st *Store) saveHardware(id string, h hypervisor.Hardware) error {
	text, err := json.Marshal(h)
	if err != nil {
		return err
	}
	path := st.hardwarePath(id)
	if err := os.WriteFile(path+hostfs.Partial, text, 0o600); err != nil {
		return err
	}
	return hostfs.RenameDurably(path+hostfs.Partial, path)
}

// savedHardware returns the hardware of a hibernated guest. It is zero if an older version has saved the guest.
func (st *Store) savedHardware(id string) (h hypervisor.Hardware, _ error) {
	text, err := os.ReadFile(st.hardwarePath(id))
	if errors.Is(err, fs.ErrNotExist) {
		return h, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &h)
	}
	return h, err
}

// hardwareOf returns the virtual hardware that a guest requires to resume on another host. It is zero if the guest
// boots there.
func (st *Store) hardwareOf(ctx context.Context, i *records.Instance) (hypervisor.Hardware, error) {
	switch {
	case i.State == records.Running:
		return st.cfg.Hypervisor.Hardware(ctx, i.ID)
	case i.Hibernated:
		return st.savedHardware(i.ID)
	}
	return hypervisor.Hardware{}, nil
}

// checkHardware returns an error if a guest cannot resume on this host. processor describes the CPU of the source host.
func (st *Store) checkHardware(ctx context.Context, h hypervisor.Hardware, processor string) error {
	mine, err := st.processor(ctx)
	if err == nil && h.CPUModel == "" && mine != processor {
		return errors.New("the CPUs of the two hosts differ, and the guest was started without --cpu-model")
	}
	return cmp.Or(err, st.cfg.Hypervisor.CheckHardware(ctx, h))
}

// processor describes the host's CPU, which guests without a CPU model see. The emulator would not notice that another
// host lacks one of its features.
func (st *Store) processor(ctx context.Context) (string, error) {
	have, err := st.cfg.Hypervisor.Capacity(ctx)
	if err != nil || have.Accel != hypervisor.AccelKVM {
		return have.Arch + " " + have.Version, err
	}
	info, err := os.ReadFile("/proc/cpuinfo")
	first, _, _ := strings.Cut(string(info), "\n\n")
	all := have.Arch
	for line := range strings.Lines(first) {
		switch name, value, _ := strings.Cut(line, ":"); strings.TrimSpace(name) {
		case "vendor_id", "cpu family", "model", "flags", "address sizes", "Features", "CPU implementer", "CPU part":
			all += value
		}
	}
	return all, err
}

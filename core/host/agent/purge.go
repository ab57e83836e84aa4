package agent

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"

	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// Purge turns off and removes all VMs of a driver's owner, and the keys of their disks. It is for a host whose data is
// about to be discarded, and whose agent has closed or died. dir is the agent's Config.Dir. Purge returns the names of
// the VMs that the host has had, as far as it knows them.
func Purge(ctx context.Context, driver hypervisor.Driver, dir string) (names []string, err error) {
	// The hypervisor may complete a call of the agent after the first listing.
	for {
		vms, err := driver.List(ctx)
		if err != nil {
			return nil, err
		}
		if len(vms) == 0 {
			break
		}
		for _, m := range vms {
			names = append(names, m.Name)
			if err := driver.Destroy(ctx, m.Name); err != nil {
				return nil, err
			}
			if err := driver.Undefine(ctx, m.Name); err != nil && !errors.Is(err, hypervisor.ErrState) {
				return nil, err
			}
		}
	}
	d := hostfs.Dir(dir)
	for _, sub := range []string{d.Volumes(), d.Instances(), d.Consoles()} {
		entries, err := os.ReadDir(sub)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, e := range entries {
			switch id, _, _ := strings.Cut(e.Name(), "."); {
			case hostfs.IsInstanceID(id):
				names = append(names, id)
			case hostfs.IsVolumeID(id):
				if err := driver.ForgetKey(ctx, vm.DiskSerial(id)); err != nil {
					return nil, err
				}
			}
		}
	}
	return names, nil
}

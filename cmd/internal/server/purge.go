package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/hypervisor/cgroup"
	"github.com/aureole-cloud/aureole/hypervisor/libvirt"
	"github.com/aureole-cloud/aureole/netfw"
)

// Footprint locates the VMs, disks and network devices that a server creates outside its data directory.
type Footprint struct {
	Owner, InstanceDir, LibvirtSocket, HostPrefix string
}

// Footprint returns the footprint of the server.
func (s *Server) Footprint() Footprint {
	return Footprint{s.dir.ID(), s.instanceDir(), s.cfg.LibvirtSocket, s.cfg.HostPrefix}
}

// Purge removes the guests and the network of a server that has stopped or died. It is idempotent.
func (f Footprint) Purge(ctx context.Context) error {
	driver, err := libvirt.Open(ctx, libvirt.Config{Socket: f.LibvirtSocket, Owner: f.Owner})
	if err != nil {
		return err
	}
	names, err := agent.Purge(ctx, driver, f.InstanceDir)
	if err = errors.Join(err, driver.Close()); err != nil {
		return fmt.Errorf("removing the guests: %w", err)
	}
	for _, name := range names { // libvirt keeps these files forever, and has no call that removes them
		_ = os.Remove(filepath.Join("/var/log/libvirt/qemu", name+".log"))
	}
	groups, _ := cgroup.Open(f.Owner) // nil if cgroups are unavailable
	defer groups.RemoveEmpty()
	if err = netfw.Purge(ctx, f.HostPrefix, f.Owner); errors.Is(err, netfw.ErrForeign) {
		return nil // another server owns the prefix now, and will clean up
	}
	return err
}

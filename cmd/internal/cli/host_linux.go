package cli

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/hypervisor/fence"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// fence returns the command for the process that a server starts to fence the VMs that other hosts may take over.
func (p *program) fence() *cobra.Command {
	return &cobra.Command{
		Use: "fence", Hidden: true, Args: args(0, ""), RunE: func(*cobra.Command, []string) error {
			return fence.Keep(p.in)
		},
	}
}

// reserveNetwork replaces the default prefix and public addresses of a server with guests by ones that no other server
// of the host has. They are reserved until release is called.
func reserveNetwork(cfg *config.Config) (release func(), err error) {
	if cfg.Hypervisor != "libvirt" {
		return func() {}, nil
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("real guests need root; use sudo, or leave out --hypervisor libvirt to simulate them")
	}
	for _, slot := range rand.Perm(networkSlots) {
		prefix := fmt.Sprintf("e%02x", slot)
		// The name of an abstract socket is free again when its process ends.
		lock, err := net.ListenPacket("unixgram", "@aureole/ephemeral/"+prefix)
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("reserving a prefix for the network: %w", err)
		}
		if used, err := link.Namespaces(prefix + "-"); err != nil {
			return nil, errors.Join(err, lock.Close())
		} else if len(used) > 0 {
			_ = lock.Close()
			continue
		}
		if cfg.HostPrefix == config.Default().HostPrefix {
			cfg.HostPrefix = prefix
		}
		if slices.Equal(cfg.PublicAddresses, config.Default().PublicAddresses) {
			cfg.PublicAddresses = []string{fmt.Sprintf("100.126.%d.0/24", slot)}
		}
		return func() { _ = lock.Close() }, nil
	}
	return nil, fmt.Errorf("this host already has %d ephemeral servers with guests", networkSlots)
}

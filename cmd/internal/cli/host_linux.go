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

// fence returns the hidden command for the server's fencing process, which stops local VMs before other hosts may take
// them over.
func (p *program) fence() *cobra.Command {
	return &cobra.Command{
		Use: "fence", Hidden: true, Args: args(0, ""), RunE: func(*cobra.Command, []string) error {
			return fence.Keep(p.in)
		},
	}
}

// reserveNetwork gives an ephemeral server with real guests an interface name prefix and a public address range that no
// other server on the host uses. It replaces only default settings. The reservation lasts until release is called.
func reserveNetwork(cfg *config.Config) (release func(), err error) {
	if cfg.Hypervisor != "libvirt" {
		return func() {}, nil
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("real guests need root; use sudo, or leave out --hypervisor libvirt to simulate them")
	}
	for _, slot := range rand.Perm(networkSlots) {
		prefix := fmt.Sprintf("e%02x", slot)
		// An abstract socket serves as the lock, because the kernel frees it when the process exits.
		lock, err := net.ListenPacket("unixgram", "@aureole/ephemeral/"+prefix)
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("reserving a prefix for the network: %w", err)
		}
		// Skip a prefix whose namespaces a killed server has left behind.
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

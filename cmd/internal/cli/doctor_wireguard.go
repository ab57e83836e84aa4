//go:build linux

package cli

import "github.com/aureole-cloud/aureole/netfw/tunnel"

// checkWireGuard reports whether the kernel or the server encrypts traffic between hosts.
func checkWireGuard() finding {
	if tunnel.InKernel() {
		return finding{"WireGuard", passed, "the kernel encrypts the packets between hosts", ""}
	}
	return finding{"WireGuard", warning,
		"the kernel has no WireGuard, so the server encrypts the packets between hosts: that is slower, and no " +
			"packet passes while the server is down",
		"Boot a kernel with the module wireguard, which Debian's and Ubuntu's have. For a server in a container, " +
			`add "wireguard" to /etc/modules of the host, and run "modprobe wireguard". Then restart the server.`}
}

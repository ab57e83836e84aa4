// Package netfw configures the network of one host: namespaces, taps, routes, firewall rules and address translation.
// It also runs the services that guests use there: DHCP, DNS and instance metadata.
//
// # Guarantees
//
//   - Each network (VPC) has a network namespace of its own, so networks with the same addresses do not affect each
//     other. There are no bridges: every packet of a guest is routed and passes the firewall rules of both ends.
//   - The firewall rules of an interface are in effect before its first packet can pass, and are removed only after its
//     tap. Each change of the rules is one atomic transaction.
//   - Errors fail closed. An invalid interface, group or ACL loses its previous permissions, and does not prevent the
//     permissions of others from being revoked.
//   - A guest can only use the addresses of its interface: the source MAC, the source IP address and ARP messages are
//     checked. Packets that fail the check are dropped and counted.
//   - The state in the kernel stays when the process ends, whether by Close or by a crash, and guests keep their
//     connections. After a restart, Open and Apply continue with that state and change only what differs.
//   - All names on the host begin with Config.Prefix. So the package can find and remove its own leftovers, and leaves
//     everything else alone.
//
// # How to connect an interface
//
//  1. Apply with the interface in Network.Interfaces creates the namespace, its services and the firewall rules of the
//     interface.
//  2. PrepareTap makes a tap named TapName(prefix, interface id) in the host's namespace. It is down, and the
//     hypervisor can open it by name (libvirt: type='ethernet', managed='no'). If an earlier run of the guest left a
//     tap of that name in the network's namespace, the new one replaces it.
//  3. The hypervisor starts the guest paused and opens the tap.
//  4. Plug moves the tap into the network's namespace, behind its firewall, and brings it up. The hypervisor's file
//     descriptor stays valid.
//  5. The hypervisor resumes the guest. The rules apply from its first packet on.
//  6. To disconnect the interface, after the guest has stopped or before, call Apply without it. This removes the tap,
//     its routes and rules, and the tracked connections.
//
// Every step can be repeated. After a restart of the process, call Open, then Apply for each network, then Sweep. Apply
// never removes the tap of a desired interface, so running guests are not affected. If a guest was started but its
// interface not plugged, Host.Interfaces reports it as Prepared; continue with step 4.
//
// # Several hosts
//
// ApplyCluster names the other hosts, and Network.Remote their interfaces. To move a running guest, connect its
// interface on the target as Standby, pause the guest, pass the source's Connections to the target's Track, and apply
// the new location on all hosts. The ARP replies for public addresses stop when the process ends, and so does
// encryption on a kernel without WireGuard.
//
// # Dependencies
//
// Linux with nftables, tun and veth. The process must run as root, or have CAP_NET_ADMIN, CAP_SYS_ADMIN and
// CAP_NET_BIND_SERVICE and write access to /run/netns; ErrPrivilege says what is missing. Probe and ApplyCluster
// also need CAP_NET_RAW. The package runs no command line
// tools: it uses netlink.
//
// # Out of scope
//
// This package does not depend on storage, core or hypervisors, and models AWS only through its own structs. The caller
// converts its data to these structs, makes all policy decisions and assigns the addresses.
//
// DESIGN.md in this directory explains the design.
package netfw

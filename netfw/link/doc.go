// Package link configures network namespaces, taps, uplinks, routes and neighbours by netlink.
//
// # Guarantees
//
//   - Every function whose name begins with Ensure is idempotent. It completes what an interrupted call began, and
//     changes nothing that is already correct.
//   - Links that guests use are never taken down or replaced.
//   - A goroutine enters a namespace only on a thread of its own, which ends with it. So no other goroutine can run in
//     the wrong namespace.
//
// # Dependencies
//
// CAP_NET_ADMIN and CAP_SYS_ADMIN, and /dev/net/tun for taps.
//
// # Out of scope
//
// This package is independent of firewalls and services. It does not decide what is routed where.
package link

// Package proxy is the process of one load balancer. It serves the HTTP, HTTPS, TCP and TLS listeners that the kernel
// does not serve, and checks the health of the targets of all listeners.
//
// # Guarantees
//
//   - The process confines itself before it reads any input (confine.ToTCP), and gets only its own load balancer's
//     keys.
//   - The process does not depend on the server. It serves and checks health while the server is down, and holds its
//     counters and access logs until a server collects them.
//   - A new [Config] applies to the next request. A connection ends only with its listener or its target.
//   - Connections, requests, headers, memory, idle time and waiting access logs have limits: see limits.go.
//   - The process reaches no identity provider and has no client secret. The server makes those calls: see [Lookup].
//   - A [Client] does not trust the process: its responses are limited in size and time.
//
// # Dependencies
//
// A network namespace of its own, and an executable whose main function calls [Main].
//
// # Out of scope
//
// The metadata store, other load balancers, and how its namespace is connected.
package proxy

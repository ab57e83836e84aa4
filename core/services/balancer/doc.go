// Package balancer holds the load balancers of all accounts, with their listeners, rules, target groups and targets.
// ELBv2 and the classic API share this model: a classic load balancer has one target group of its own.
//
// # Guarantees
//
//   - Every change is one commit, which includes the load balancer's network interfaces. The whole record is validated
//     before the commit.
//   - A target is in the VPC of its target group, and a target group in the VPC of its load balancer.
//   - A target group or a certificate cannot be deleted while a listener uses it, even if requests race.
//   - The package keeps nothing in memory, and a call reads only the rows of its account.
//
// # Out of scope
//
// The package moves no packets and checks no permissions.
package balancer

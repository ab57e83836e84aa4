// Package regiontest tests and measures a region with many hosts; "make bench WHAT=region" runs its benchmark.
//
// The nodes with the metadata store are processes of the real binary. Each host is a compute-only node with the real
// agent and connections of its own. Its hypervisor, its fence and its kernel's network are simulated. In a small
// region, the hosts are complete servers in the test process. In a large region they run only the components that the
// agent needs, and are divided among child processes, which are called racks.
package regiontest

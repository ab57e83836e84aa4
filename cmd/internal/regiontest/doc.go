// Package regiontest tests and measures a region with many hosts; "make bench WHAT=region" runs its benchmark.
//
// The nodes with the metadata store are processes of the real binary. Each host is a compute-only node with the real
// agent and connections of its own. Its hypervisor, its fence and its kernel's network are simulated. The hosts of a
// small region are whole servers in the process of the test. Those of a large region have only what their agents need,
// and are divided among child processes, which are called racks.
package regiontest

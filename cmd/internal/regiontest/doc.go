// Package regiontest tests and measures a region with many hosts; "make bench-region" runs its benchmark.
//
// The nodes with the store are processes of the real program. Each host is a whole compute-only server in the process
// of the test, with connections of its own. Only its hypervisor and its kernel's network are simulated.
package regiontest

// Package cluster tests clusters of the real binary. Each node has its own network namespace and file system, all
// inside namespaces of the test process, so the tests need root and leave nothing behind. docs/explanation/faults.md
// has the long runs.
package cluster

// Package years tests what happens to a server in years of use: disks that fill, hang and die, and clocks that jump.
// The tests mount file systems, so they need root.
package years

// Package drives tests real servers whose disks are added, swapped, filled, frozen, lost and replaced. The tests need
// root, and know only the commands and the endpoint of a server.
package drives

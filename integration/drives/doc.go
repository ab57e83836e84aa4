// Package drives tests real servers whose disks are added, swapped, filled, frozen, lost and replaced. The tests need
// root, and use only the server's CLI and API endpoint.
package drives

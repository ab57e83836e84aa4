// Package cloudinit launches a Debian guest with the distribution's unmodified cloud-init. It checks that cloud-init
// recognizes the instance as an EC2 instance, finds all the metadata that it crawls, and executes the user data. The
// guest's files are created once by debootstrap and kept in the test cache.
package cloudinit

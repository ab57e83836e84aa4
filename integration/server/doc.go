// Package server tests the Debian package on real servers: stock Debian with its own kernel, systemd, AppArmor and KVM,
// in virtual machines. Each test is a scenario of an operator and a tenant, on servers of its own.
//
// A scenario fails for any denial by AppArmor, and for any warning or error that the server's log keeps repeating.
//
// The tests need root, the directory dist, the disks of "integration/setup.sh server", and a network namespace of their
// own; "make test-server" provides those. Without nested KVM on this machine the servers are emulated, and their guests
// run under the KVM of the emulated CPU. The tests use only the release artifacts.
package server

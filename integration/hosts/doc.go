// Package hosts tests instances on several hosts. Each host is a member with a libvirtd in namespaces of its own; the guests
// are real. The tests need root. See docs/hosts.md.
package hosts

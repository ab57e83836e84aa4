// Package hosts tests instances on several hosts. Each host is a node with its own libvirtd, in its own namespaces; the
// guests are real. The tests need root. See docs/reference/hosts.md.
package hosts

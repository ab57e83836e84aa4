//go:build linux

package netfw

import "strings"

// TapName returns the name of an interface's tap: the prefix, the letter t and the last hex digits of the id, 15
// characters at most.
func TapName(prefix, iface string) string { return prefix + "t" + tail(iface, 14-len(prefix)) }

// NamespaceName returns the name of a network's namespace, as ip netns shows it.
func NamespaceName(prefix, network string) string { return prefix + "-" + tail(network, 32) }

// tail returns the last n characters, or fewer, of the part of an id that follows the last dash.
func tail(id string, n int) string {
	if i := strings.LastIndexByte(id, '-'); i >= 0 {
		id = id[i+1:]
	}
	if len(id) > n {
		id = id[len(id)-n:]
	}
	return id
}

// uplinkName returns the name of a network's uplink in the host's namespace.
func uplinkName(prefix, network string) string { return prefix + "u" + tail(network, 14-len(prefix)) }

// publicOverlayName returns the name of the link to the public addresses on other hosts. The host's rules treat it as
// an uplink.
func publicOverlayName(prefix string) string { return prefix + "uhosts" }

// tunnelName returns the name of the link that encrypts.
func tunnelName(prefix string) string { return prefix + "wire" }

// alias returns the ifalias of a tap or an uplink. It identifies links that this Host made.
func alias(prefix string, ids ...string) string {
	return "aureole " + prefix + " " + strings.Join(ids, " ")
}

package kv

// Version numbers what a program can read and serve: its stored fields, its messages and its features. It is not the
// number of a release. The version of a cluster is the lowest that any of its nodes runs, and it only rises.
type Version int

// The versions. What a version adds stays switched off until [Reached] reports that version. Until the first release no
// version is added, because an upgrade stops all nodes: see CONTRIBUTING.md.
const (
	// FirstVersion stands for all programs that report no version.
	FirstVersion Version = 1
	// SecondVersion reports its version to other nodes, and reads compressed log entries.
	SecondVersion Version = 2
	// ThirdVersion has what keeps tenants apart and what recovers from a second failure; docs/reference/cluster.md
	// lists it.
	ThirdVersion Version = 3
	// FourthVersion has the fields and rows that the changelog marks with "version 4".
	FourthVersion Version = 4
	// FifthVersion has the fields and rows that the changelog marks with "version 5".
	FifthVersion Version = 5
	// SixthVersion has fragments, repair by all nodes and the external index: what the changelog marks with
	// "version 6".
	SixthVersion Version = 6
	// SeventhVersion has NAT gateways, peerings, IPv6 and the rest of what the changelog marks with "version 7".
	SeventhVersion Version = 7
	// EighthVersion has load balancers, Auto Scaling, metrics and the rest of what the changelog marks with
	// "version 8".
	EighthVersion Version = 8
	// NinthVersion has regions of thousands of hosts: what the changelog marks with "version 9".
	NinthVersion Version = 9

	// ProgramVersion is the version of this program.
	ProgramVersion = NinthVersion
)

// Reached reports whether every node that uses the store runs version v or a later one. Once true it stays true, also
// after a restart. It does not block and costs no more than an atomic load.
//
// Nodes learn of a new version one after the other. So ask Reached only before writing a new field or accepting a new
// feature, and read what other nodes have written without asking.
func Reached(s Store, v Version) bool {
	if shared, ok := s.(Shared); ok {
		return shared.Version() >= v
	}
	return ProgramVersion >= v
}

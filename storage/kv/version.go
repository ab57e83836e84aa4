package kv

import "errors"

// ErrOlderVersion means that a store has data from before [OldestVersion]. Commit 4c6df5bd is the last that converts
// such data. It opens data directories up to schema 4.
var ErrOlderVersion = errors.New("the data is too old for this binary: start a build of commit 4c6df5bd on it once, " +
	`on all nodes, until "aureole cluster status" shows version 9`)

// Version identifies what a release can read and serve: its stored fields, its messages and its features. The version
// of a cluster is the lowest that any of its nodes runs, and it only rises.
type Version int

// The versions. A version belongs to a release, not to a feature, and gets a dated line that says what it adds. What it
// adds stays switched off until [Reached] reports that version. Until the first release no version is added, because
// an upgrade stops all nodes: see CONTRIBUTING.md.
const (
	// OldestVersion is the lowest version whose data this binary opens. Versions 1 to 8 were never released.
	OldestVersion Version = 9
	// BinaryVersion is the version of this binary.
	BinaryVersion Version = 9
)

// Reached reports whether every node that uses the store runs version v or a later one. Once true it stays true, even
// after a restart. It does not block and costs no more than an atomic load.
//
// Nodes learn of a new version at different times. So check Reached only before writing a new field or accepting a new
// feature, and accept other nodes' data unconditionally.
func Reached(s Store, v Version) bool {
	if shared, ok := s.(Shared); ok {
		return shared.Version() >= v
	}
	return BinaryVersion >= v
}

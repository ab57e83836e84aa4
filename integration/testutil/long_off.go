//go:build !long

package testutil

// Long reports whether the tests are built with the tag long.
const Long = false

//go:build system

package main

import "testing"

// TestScriptsThatMount runs the sessions that mount a file system, which not every user may do.
func TestScriptsThatMount(t *testing.T) { runScripts(t, "testdata/system") }

//go:build system

package main

import "testing"

// TestScriptsThatMount runs the scripts that mount a file system, which needs privileges.
func TestScriptsThatMount(t *testing.T) { runScripts(t, "testdata/system") }

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"
)

// cpuTime is the user and system time of "go test" and its descendants.
type cpuTime struct{ total, compiling, linking time.Duration }

// running returns the CPU time not spent compiling or linking. It includes the servers and clients that tests start,
// and the go command itself.
func (c cpuTime) running() time.Duration { return c.total - c.compiling - c.linking }

// runGoTest runs "go test" and adds its CPU time to the report. The go command's action graph has the time of every
// call of the compiler and the linker.
func (r *report) runGoTest(cmd *exec.Cmd) error {
	graph, err := os.CreateTemp("", "actiongraph")
	if err != nil {
		r.run(cmd)
		return err
	}
	defer os.Remove(graph.Name())
	defer graph.Close()
	cmd.Args = slices.Insert(cmd.Args, 2, "-debug-actiongraph="+graph.Name())
	r.run(cmd)
	var actions []struct {
		Mode            string
		CmdUser, CmdSys time.Duration
	}
	if err := json.NewDecoder(graph).Decode(&actions); err != nil {
		return fmt.Errorf("read the action graph: %w", err)
	}
	r.cpu.total += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	for _, a := range actions {
		switch a.Mode {
		case "build":
			r.cpu.compiling += a.CmdUser + a.CmdSys
		case "link":
			r.cpu.linking += a.CmdUser + a.CmdSys
		}
	}
	return nil
}

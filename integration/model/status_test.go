package model

import (
	"encoding/json"
	"fmt"
	"time"
)

// status has the fields of "aureole status --json" that the model checks.
type status struct {
	Ready     bool
	Attention []struct{ Kind, What string }
	Devices   []struct{ Blobs int }
	Compute   struct{ States map[string]int }
}

func (s status) healthy() bool { return s.Ready && len(s.Attention) == 0 }

// status returns the zero value, which is not healthy, if the command fails.
func (a *actor) status() (s status) {
	if output, err := a.run("status", "--json"); err == nil {
		a.require(statusIsTrue, json.Unmarshal([]byte(output), &s))
	}
	return s
}

func (a *actor) wantUnhealthy() {
	if a.status().healthy() {
		a.violated(statusIsTrue, "the status is healthy during the fault")
	}
}

// probeIfHealthy must be called between faults. If the status is healthy, every node must serve requests without a
// retry.
func (a *actor) probeIfHealthy() {
	if !a.status().healthy() {
		return
	}
	for _, n := range a.nodes() {
		probe := s3("PUT", "/probe/"+n.Name, []byte(time.Now().String()))
		if a.at(n).try(s3("PUT", "/probe", nil)).unknown() || a.at(n).try(probe).unknown() {
			a.violated(statusIsTrue, "the status is healthy, but %s fails requests", n.Name)
		}
	}
}

// awaitHealthy keeps the other checks from passing merely because the status always has a problem.
func (a *actor) awaitHealthy() {
	for _, n := range a.nodes() {
		a.eventually(workSucceeds, func() error {
			if s := a.at(n).status(); !s.healthy() {
				return fmt.Errorf("without faults, %s reports %+v", n.Name, s)
			}
			return nil
		})
	}
	a.probeIfHealthy()
}

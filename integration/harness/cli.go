package harness

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// CLI runs a subcommand of the binary against this server and returns its output.
func (s *Server) CLI(args ...string) (string, error) {
	out, err := s.Command(args...).CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("aureole %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), nil
}

// Command returns a subcommand of the binary for this server. It has not been started.
func (s *Server) Command(args ...string) *exec.Cmd {
	cmd := exec.Command(s.bin, args...)
	for _, dir := range s.Data {
		cmd.Args = append(cmd.Args, "--data", dir)
	}
	cmd.Env = append(os.Environ(), s.opts.Env...)
	return cmd
}

// Scrub is the result of a scrub.
type Scrub struct {
	Copies       int64 `json:"copies"`
	Corrupt      int64 `json:"corrupt"`
	Repaired     int64 `json:"repaired"`
	Unreadable   int64 `json:"unreadable"`
	Unrepairable int64 `json:"unrepairable"`
}

// Scrub verifies all stored replicas and returns the result.
func (s *Server) Scrub() (Scrub, error) {
	var response struct {
		Counts Scrub `json:"counts"`
	}
	out, err := s.CLI("admin", "scrub")
	if err != nil {
		return response.Counts, err
	}
	return response.Counts, json.Unmarshal([]byte(out), &response)
}

// Ring holds the fields of the output of "aureole ring --json" that tests use.
type Ring struct {
	Replicas      int     `json:"replicas"`
	Balance       float64 `json:"balance"`
	PendingMoves  int64   `json:"pendingMoves"`
	PendingCopies int64   `json:"pendingCopies"`
	Devices       []struct {
		ID         int    `json:"id"`
		Path       string `json:"path"`
		State      string `json:"state"`
		Health     string `json:"health"`
		Partitions int    `json:"partitions"`
		Blobs      int64  `json:"blobs"`
		Bytes      int64  `json:"bytes"`
		Removable  bool   `json:"removable"`
	} `json:"devices"`
}

// Ring returns the state of the devices.
func (s *Server) Ring() (Ring, error) {
	var r Ring
	out, err := s.CLI("ring", "--json")
	if err != nil {
		return r, err
	}
	return r, json.Unmarshal([]byte(out), &r)
}

// RingWhen waits until ok returns true for the state of the devices.
func (s *Server) RingWhen(limit time.Duration, ok func(Ring) bool) (Ring, error) {
	deadline := time.Now().Add(limit)
	for {
		r, err := s.Ring()
		if err != nil || ok(r) {
			return r, err
		}
		if time.Now().After(deadline) {
			return r, fmt.Errorf("after %v the ring is still %+v", limit, r)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

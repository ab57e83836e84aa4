package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// target is a server to measure.
type target struct {
	name   string
	wire   wire.Target
	server *harness.Server // nil for a peer, which is another S3 server to compare with
	peer   int             // process ID of the peer; 0 if unknown
	data   []string        // data directories, to measure disk usage; nil if unknown
	bucket string
	others []*target // the other nodes of a cluster
}

func ourTarget(s *harness.Server) *target {
	return &target{
		name:   "aureole",
		wire:   s.Target(),
		server: s,
		data:   s.Data,
		bucket: "bench",
	}
}

// peerTarget returns the peer that the environment variables with a prefix describe, or nil if there is none.
func peerTarget(variable string) (*target, error) {
	endpoint := os.Getenv(variable)
	if endpoint == "" {
		return nil, nil
	}
	t := &target{
		name: cmp.Or(os.Getenv(variable+"_NAME"), strings.ToLower(strings.TrimPrefix(variable, "BENCH_"))),
		wire: wire.Target{
			Endpoint: strings.TrimSuffix(endpoint, "/"),
			CAFile:   os.Getenv(variable + "_CA"),
			Access:   os.Getenv(variable + "_ACCESS_KEY"),
			Secret:   os.Getenv(variable + "_SECRET_KEY"),
			Region:   "us-east-1",
		},
		bucket: fmt.Sprintf("bench-%x", time.Now().Unix()),
	}
	if t.wire.Access == "" || t.wire.Secret == "" {
		return nil, fmt.Errorf("%s needs %[1]s_ACCESS_KEY and %[1]s_SECRET_KEY", variable)
	}
	if dir := os.Getenv(variable + "_DATA"); dir != "" {
		t.data = []string{dir}
	}
	if pid := os.Getenv(variable + "_PID"); pid != "" {
		n, err := strconv.Atoi(pid)
		if err != nil {
			return nil, fmt.Errorf("%s_PID: %w", variable, err)
		}
		t.peer = n
	} else {
		t.peer = listener(t.wire.Host())
	}
	return t, nil
}

func (t *target) pid() int {
	if t.server != nil {
		return t.server.PID()
	}
	return t.peer
}

// prepare creates the bucket.
func (t *target) prepare() error {
	r, err := t.wire.Do(&wire.Request{Method: "PUT", Path: "/" + t.bucket})
	if err != nil {
		return err
	}
	if r.Status != 200 {
		return fmt.Errorf("create bucket: %d %s", r.Status, r.Body)
	}
	return nil
}

// usage returns the CPU time and the memory of all nodes together.
func (t *target) usage() (sum harness.Usage) {
	for _, n := range t.nodes() {
		u, _ := harness.ProcUsage(n.pid()) // zero if the process is unknown
		sum.CPU, sum.RSS, sum.PeakRSS = sum.CPU+u.CPU, sum.RSS+u.RSS, sum.PeakRSS+u.PeakRSS
	}
	return sum
}

// resetPeak resets the maximum of the resident memory.
func (t *target) resetPeak() {
	for _, n := range t.nodes() {
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.pid()), []byte("5"), 0)
	}
}

// listener returns the ID of the process that listens on the port of host, or 0 if it cannot be found.
func listener(host string) int {
	i := strings.LastIndexByte(host, ':')
	port, err := strconv.Atoi(host[i+1:])
	if err != nil {
		return 0
	}
	inodes := map[string]bool{}
	suffix := fmt.Sprintf(":%04X", port)
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		b, err := os.ReadFile(table)
		if err != nil {
			continue
		}
		for line := range bytes.Lines(b) {
			f := strings.Fields(string(line))
			// Fields 1, 3 and 9 are the local address, the state (0A is LISTEN) and the inode.
			if len(f) > 9 && f[3] == "0A" && strings.HasSuffix(f[1], suffix) {
				inodes["socket:["+f[9]+"]"] = true
			}
		}
	}
	links, err := filepath.Glob("/proc/[0-9]*/fd/*")
	if err != nil {
		return 0
	}
	for _, link := range links {
		if name, err := os.Readlink(link); err == nil && inodes[name] {
			pid, _ := strconv.Atoi(strings.Split(link, "/")[2])
			return pid
		}
	}
	return 0
}

package schedule_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/aureole-cloud/aureole/core/ec2/schedule"
)

func host(id string, vcpus, mib int64) schedule.Host {
	return schedule.Host{ID: id, Zones: []string{"z", "a"}, Architecture: "x86_64", Up: true, VCPUs: vcpus,
		MemoryMiB: mib}
}

// TestPlacementRules runs the files in testdata; the flag -rewrite updates their expected output. There are two
// commands:
//
//	hosts    replaces the hosts. Each line has an id and the settings that differ from an empty host in zone a with
//	         8 vCPUs and 8192 MiB.
//	place    places instances with 2 vCPUs and 1024 MiB in zone a, unless the arguments say otherwise. It prints the
//	         host of each instance, or why no host fits.
func TestPlacementRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var hosts []schedule.Host
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "hosts":
				hosts = nil
				for line := range strings.Lines(d.Input) {
					hosts = append(hosts, parseHost(t, line))
				}
			case "place":
				return place(t, d, hosts)
			default:
				d.Fatalf(t, "unknown command %q", d.Cmd)
			}
			return ""
		})
	})
}

func parseHost(t *testing.T, line string) schedule.Host {
	id, args, err := datadriven.ParseLine(line)
	if err != nil {
		t.Fatalf("parsing the host %q: %v", line, err)
	}
	h, down := host(id, 8, 8192), false
	scan(t, args, map[string]any{
		"zones": &h.Zones, "arch": &h.Architecture, "hypervisor": &h.Hypervisor, "vcpus": &h.VCPUs, "mib": &h.MemoryMiB,
		"used-vcpus": &h.UsedVCPUs, "used-mib": &h.UsedMiB, "down": &down, "unresponsive": &h.Unresponsive,
		"cordoned": &h.Cordoned,
	})
	h.Up = !down
	return h
}

func place(t *testing.T, d *datadriven.TestData, hosts []schedule.Host) string {
	r := schedule.Request{Zone: "a", Architecture: "x86_64", VCPUs: 2, MemoryMiB: 1024}
	count, anyZone := int64(1), false
	scan(t, d.CmdArgs, map[string]any{
		"count": &count, "zone": &r.Zone, "any-zone": &anyZone, "arch": &r.Architecture, "vcpus": &r.VCPUs,
		"mib": &r.MemoryMiB, "near": &r.Near, "avoid": &r.Avoid, "leaving": &r.Leaving, "hypervisor": &r.Hypervisor,
		"prefer": &r.Prefer,
	})
	if anyZone {
		r.Zone = ""
	}
	var out strings.Builder
	for range count {
		n, err := schedule.Pick(hosts, r)
		if refusal, ok := errors.AsType[*schedule.Refusal](err); ok {
			fmt.Fprintln(&out, "refused:", refusal)
			continue
		} else if err != nil {
			d.Fatalf(t, "Pick returned %v, want a host or a refusal", err)
		}
		hosts[n].Take(r)
		fmt.Fprintln(&out, hosts[n].ID)
	}
	return out.String()
}

// scan stores each argument in the variable of its name.
func scan(t *testing.T, args []datadriven.CmdArg, variables map[string]any) {
	for _, arg := range args {
		switch to := variables[arg.Key].(type) {
		case *bool:
			*to = true
		case *[]string:
			*to = arg.Vals
		case nil:
			t.Fatalf("unknown argument %q", arg.Key)
		default:
			arg.Scan(t, 0, to)
		}
	}
}

// For any sequence of requests, no host is overcommitted, and an instance is refused only when no host has capacity.
func TestPickNeverOverfills(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		hosts := make([]schedule.Host, 1+rnd.IntN(8))
		for i := range hosts {
			hosts[i] = host(string(rune('a'+i)), rnd.Int64N(64), rnd.Int64N(1<<16))
			hosts[i].Up = rnd.IntN(8) > 0
		}
		for range 200 {
			r := schedule.Request{Architecture: "x86_64", VCPUs: 1 + rnd.Int64N(8), MemoryMiB: 1 + rnd.Int64N(8192)}
			i, err := schedule.Pick(hosts, r)
			if err == nil {
				hosts[i].Take(r)
				if h := hosts[i]; !h.Up || h.UsedVCPUs > h.VCPUs || h.UsedMiB > h.MemoryMiB {
					t.Fatalf("seed %d: overfilled %+v", seed, h)
				}
				continue
			}
			for _, h := range hosts {
				if h.Up && h.UsedVCPUs+r.VCPUs <= h.VCPUs && h.UsedMiB+r.MemoryMiB <= h.MemoryMiB {
					t.Fatalf("seed %d: %+v would take %+v, refused: %v", seed, h, r, err)
				}
			}
		}
	}
}

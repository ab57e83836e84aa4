package tier

import (
	"cmp"
	"strings"
	"time"
)

// MaxMinutes is the time limit of a suite in the release gate. Split a suite that comes close to it.
const MaxMinutes = 90

// Suite is one invocation of make in the release gate ("make test-all") or in the randomized bug search ("make
// search").
type Suite struct {
	Name    string
	Minutes int     // expected wall time on two cores
	Cores   float64 // cores that it keeps busy on average: CPU time divided by wall time
	GiB     int     // peak memory, including tmpfs and guests
	Traits  Trait
	Make    string // arguments of make, if they differ from Name
}

// Trait is a set of properties of a suite.
type Trait uint

// The traits.
const (
	// Docs marks a suite that reads Markdown pages or docs/. Editing those invalidates no other suite's result.
	Docs Trait = 1 << iota
	// Quiet marks a suite that depends on timing, and so runs alone.
	Quiet
	// Libvirt marks a suite that uses the machine's libvirtd or the shared guest images. Only one runs at a time.
	Libvirt
	// Random marks a suite that tries new cases in each run, normally by testutil.Seed. The search repeats it.
	Random
	// SearchOnly keeps a Random suite out of the gate, and exempts it from MaxMinutes.
	SearchOnly
)

// Has reports whether the suite has a trait.
func (s Suite) Has(t Trait) bool { return s.Traits&t != 0 }

// Args returns the arguments of make.
func (s Suite) Args() []string { return strings.Fields(cmp.Or(s.Make, s.Name)) }

// Duration returns the expected wall time.
func (s Suite) Duration() time.Duration { return time.Duration(s.Minutes) * time.Minute }

// Suites returns all suites in the order in which the gate tries to start them: those of CI first, because they fail
// soonest, and then roughly the longest first. The gate's summary has the measured minutes and cores; copy them here
// when they have changed.
func Suites() []Suite {
	// The last server suite runs all other scenarios, so a new scenario cannot be left out.
	const reboots, upgrade = "Reboots|Debian12|AppArmor", "Upgrade|Cluster"
	return []Suite{
		// name, minutes, cores, GiB, traits, arguments of make
		{"test-quick", 1, 2, 4, 0, ""},
		{"lint", 3, 2, 6, Docs, ""},
		{"test", 9, 2, 6, Docs, ""},
		{"test-race", 6, 2, 6, Docs, ""},
		{"test-system", 9, 2, 6, Docs | Libvirt, ""},
		{"test-console", 3, 2, 4, 0, "setup/console test-console"},

		{"long/terraform", 52, 1, 4, Libvirt, ""},
		{"long/guests", 38, 1.5, 8, Docs | Libvirt, ""},
		{"long/docs", 31, 1, 4, Docs | Libvirt, ""},
		{"long/console", 26, 1, 4, Libvirt, ""},
		{"long/compute-only", 14, 1, 4, Libvirt, ""},
		{"long/mutants", 17, 0.8, 4, Libvirt, ""},
		{"long/roles", 12, 1, 4, Libvirt, ""},
		{"long/deaths", 15, 0.5, 4, Libvirt | Random, ""},
		{"long/mirrors", 8, 1, 4, Libvirt, ""},
		{"long/backend-changes", 12, 1, 4, Libvirt | Random, ""},
		{"long/backends", 20, 1, 4, Libvirt, ""},
		{"long/automation", 6, 1, 4, Libvirt, ""},
		{"long/kills", 6, 0.5, 2, Libvirt | Random, ""},

		{"server/reboots", 29, 1.2, 5, Docs, "test-server SCENARIO=" + reboots},
		{"server/upgrade", 24, 1.5, 9, Docs, "test-server SCENARIO=" + upgrade},
		{"server/other", 44, 1.2, 5, Docs, "test-server SKIP=" + reboots + "|" + upgrade},
		{"long/vitess", 31, 1, 8, 0, ""},
		{"long/migration", 29, 1, 4, Docs, ""},
		{"long/year", 27, 1, 18, Random, ""},
		{"long/dist", 18, 1, 4, Docs, ""},
		{"long/mysql", 16, 1, 4, Docs, ""},

		{"long/tier", 45, 2, 8, Docs | Libvirt, ""},
		{"long/core", 25, 2, 8, Docs | Random, ""},
		{"long/cluster", 25, 1.5, 8, Random, ""},
		{"long/race-server", 7, 2, 6, Docs, ""},

		{"long/soak-full", 120, 0.1, 1, Random | SearchOnly, "long/soak FULL=1"},
		{"long/soak", 76, 0.1, 1, 0, ""},
		{"long/rbd", 22, 0.6, 3, Random, ""},
		{"long/five-nodes", 11, 1.2, 6, Random, ""},
		{"long/network-mutants", 11, 0.8, 2, 0, ""},
		{"long/fuzz", 9, 2, 4, Random, ""},
		{"long/second-faults", 8, 0.9, 4, Random, ""},
		{"long/faults", 7, 1.2, 4, Random, ""},
		{"long/model", 5, 1, 3, Random, ""},
		{"long/operator", 6, 1, 2, Random, ""},
		{"long/disasters", 10, 1.5, 2, Random, ""},
		{"long/model-mutants", 8, 1.5, 4, 0, ""},
		{"long/journal", 5, 1, 2, Random, ""},
		{"long/mirror-faults", 6, 1, 2, Random, ""},
		{"long/damage", 2, 1, 2, Random, ""},
		{"long/store-faults", 3, 1, 2, Random, ""},
		{"long/failover", 2, 0.7, 2, Random, ""},
		{"long/truth-table", 4, 0.6, 2, Random, ""},
		{"long/stacks", 2, 1.5, 2, Docs | Random, ""},

		{"long/volume-faults", 18, 1, 6, Libvirt | Quiet | Random, ""},
		{"long/warm", 11, 2, 10, Libvirt | Quiet, ""},
		{"long/region", 5, 2, 12, Quiet, ""},
		{"long/catch-up", 5, 2, 8, Quiet, ""},
	}
}

// Package tier lists the test tiers and suites: which make target runs which tests, and what the tests may need.
//
// A test belongs to a tier by the build tag of its file. The package guarantees that the command which runs the tiers
// (integration/runtests) and the lint which looks for tests without a target use the same list. It needs the
// repository's files, and imports no other package of the module.
package tier

import (
	"slices"
	"strings"
)

// Tier is a make target that runs tests.
type Tier struct {
	Target string
	Tag    string // build tag of the tier's test files; "" if they have none
	About  string // contents and requirements, printed by runs that omit the tier
	Steps  []Step // steps for integration/runtests; nil if the Makefile has the commands
}

// Step is a run of "go test", or of another command.
type Step struct {
	Command []string // the other command; the fields below are for "go test"

	Packages   []string        // import paths relative to the module; "dir/..." is a subtree, and "..." is all
	Except     []string        // packages to leave out, in the same form
	First      []string        // slow packages; they start first, so that no core is idle at the end
	Only       func(Test) bool // selects tests; nil selects all
	Tags       string
	Race       bool // build the tests with the race detector
	RaceServer bool // give the harness bin/aureole-race instead of bin/aureole
	PerCore    int  // packages that run at the same time on each core; 0 means one
	Timeout    string
}

// Responses is the directory in which the long tier collects the responses of S3, relative to the repository.
const Responses = "bin/test/responses"

// All returns the tiers.
func All() []Tier {
	all := []string{"..."}
	// Emulated guests miss their deadlines beside the compiler and the race detector, so they run separately.
	guests := []string{
		"integration/hosts", "integration/ec2", "integration/cloudinit", "integration/regions", "hypervisor/libvirt",
	}
	// The long tier is split so that each part stays within the gate's time limit.
	core := []string{"core/...", "storage/...", "netfw/..."}
	cluster := []string{"integration/cluster", "integration/drives", "integration/years"}
	goSDK := []string{"integration/clients", "integration/ec2api", "integration/iamapi"}
	kills := []string{"integration/backup", "integration/crash", "integration/linear"}
	slow := []string{
		"integration/ec2api", "storage/kv/replicated", "integration/clients", "s3api", "integration/iamapi",
		"integration/actions", "integration/backup", "storage/kv/local", "storage/kv/remote", "storage/blob",
	}
	return []Tier{
		{Target: "test", About: "all that needs only Go", Steps: []Step{
			// Many tests wait for a disk or a server, so one package for each core would leave the cores idle.
			{Packages: all, First: slow, PerCore: 3, Timeout: "20m"},
		}},
		{Target: "test-race", About: "tests and a server under the race detector; needs a C compiler", Steps: []Step{
			{Packages: all, Only: isConcurrent, Race: true, Timeout: "20m"},
			{Packages: goSDK, Only: usesRaceServer, RaceServer: true, Timeout: "20m"},
		}},
		{Target: "test-system", Tag: "system", About: "networks, guests, clusters, real clients; needs root",
			Steps: []Step{
				{Packages: all, Only: func(t Test) bool { return t.Tag == "system" }, Tags: "system", Timeout: "20m"},
			}},
		{Target: "test-long", Tag: "long", About: "fuzzing, all clients, kills, deaths, upgrade; needs root",
			Steps: []Step{
				{
					Packages: all, Except: slices.Concat(core, cluster, guests),
					Tags: "system,long", Race: true, Timeout: "80m",
				},
				{Command: []string{
					"go", "run", "./integration/responses", "integration/clients/coverage.json", Responses,
				}},
			}},
		{Target: "long/core", Tag: "long", Steps: []Step{
			{Packages: core, Tags: "system,long", Race: true, Timeout: "80m"},
		}},
		{Target: "long/cluster", Tag: "long", Steps: []Step{
			{Packages: cluster, Tags: "system,long", Race: true, Timeout: "80m"},
		}},
		{Target: "long/race-server", Tag: "long", Steps: []Step{
			{Packages: append(goSDK, kills...), RaceServer: true, Timeout: "55m"},
		}},
		{Target: "long/guests", Tag: "long", Steps: []Step{
			{Packages: guests, Tags: "system,long", Race: true, Timeout: "80m"},
		}},
		{Target: "long/terraform", Tag: "terraform"},
		{Target: "long/docs", Tag: "docs"},
		{Target: "long/automation", Tag: "automation"},
		{Target: "long/roles", Tag: "roles"},
		{Target: "long/warm", Tag: "warm"},
		{Target: "long/mirrors", Tag: "mirrors"},
		{Target: "long/migration", Tag: "migration"},
		{Target: "long/vitess", Tag: "vitess"},
		{Target: "long/year", Tag: "year"},
		{Target: "long/soak", Tag: "soak"},
		{Target: "long/dist", Tag: "dist"},
		{Target: "test-server", Tag: "server"},
		{Target: "bench/disks", Tag: "diskspeed"},
	}
}

// Tags returns the build tags of all tiers, as the value of go's flag -tags.
func Tags() string {
	var tags []string
	for _, t := range All() {
		if t.Tag != "" && !slices.Contains(tags, t.Tag) {
			tags = append(tags, t.Tag)
		}
	}
	return strings.Join(tags, ",")
}

// isConcurrent selects the tests that "make test-race" builds with the race detector. The detector makes a test up
// to twelve times as expensive, so it gets the tests that start goroutines, and the packages that exist to
// coordinate goroutines.
func isConcurrent(t Test) bool {
	if t.Tag != "" || strings.HasPrefix(t.Package, "integration/") {
		return false
	}
	for _, prefix := range []string{
		"core/host/agent", "core/base/controller", "core/resource/controlstore", "storage/peer",
	} {
		if strings.HasPrefix(t.Package+"/", prefix+"/") {
			return true
		}
	}
	if t.Name == "TestFaults" || t.Name == "TestOpenScalesToManyBlobs" {
		return false // each would take a third of the tier's budget; the long tier has them
	}
	// These tests start their goroutines in helpers.
	return t.StartsGoroutines || strings.Contains(t.Name, "Linear") || strings.Contains(t.Name, "UnderTraffic")
}

// usesRaceServer selects the tests that "make test-race" runs against a server with the race detector.
func usesRaceServer(t Test) bool { return t.Tag == "" }

// Command gate runs the release gate ("make test-all") and the search for bugs ("make search").
//
//	gate [-commit REVISION] [-dry-run] [SUITE...]
//	gate [-commit REVISION] -search DURATION [SUITE...]
//
// The gate runs each suite once, unless the suite has already passed with the same input files. The search repeats the
// randomized suites with new seeds. Both test a commit, never the working tree, and both keep every attempt on record.
// Neither retries a failure by itself.
//
// The command needs git and make, and must run in the root directory of the repository. It knows the suites only from
// the table in integration/tier.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/integration/tier"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "gate:", err)
		os.Exit(1)
	}
}

func run() error {
	host, err := thisMachine()
	if err != nil {
		return err
	}
	revision := flag.String("commit", "HEAD", "the commit to test")
	dir := flag.String("dir", ".cache/gate", "directory of the records, logs and worktrees")
	dryRun := flag.Bool("dry-run", false, "print the gate's schedule and estimated wall time, and run nothing")
	budget := flag.Duration("search", 0, "repeat the randomized suites for this long, instead of running the gate")
	flag.Float64Var(&host.cores, "cores", host.cores, "cores to use; 0 runs one suite at a time")
	flag.IntVar(&host.gib, "memory", host.gib, "GiB of memory to use")
	flag.Parse()
	searching := false
	flag.Visit(func(f *flag.Flag) { searching = searching || f.Name == "search" })
	if searching && *dryRun {
		return errors.New("the search has no dry run; only the gate has a fixed schedule")
	}
	suites, err := selectSuites(tier.Suites(), flag.Args(), searching)
	if err != nil {
		return err
	}

	r := &runner{machine: host, out: os.Stdout, limit: tier.MaxMinutes * time.Minute}
	if r.dir, err = filepath.Abs(*dir); err != nil {
		return err
	}
	if r.source, err = openSource(".", *revision); err != nil {
		return err
	}
	fmt.Printf("Commit %.8s; uncommitted changes are not tested.\n", r.source.commit)
	if *dryRun {
		return r.dryRun(suites)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if searching {
		return r.search(ctx, suites, *budget)
	}
	return r.gate(ctx, suites)
}

// selectSuites returns the named suites of the gate or of the search, or all of them if there are no names.
func selectSuites(all []tier.Suite, names []string, searching bool) ([]tier.Suite, error) {
	var selected []tier.Suite
	var known []string
	for _, s := range all {
		if searching && !s.Has(tier.Random) || !searching && s.Has(tier.SearchOnly) {
			continue
		}
		known = append(known, s.Name)
		if len(names) == 0 || slices.Contains(names, s.Name) {
			selected = append(selected, s)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("cannot run the suite %q here; choose from %v", name, known)
		}
	}
	return selected, nil
}

package main

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
)

const (
	pruneClients = 32
	// goalPrune is the factor by which a PUT beside a prune may be slower in the pruning account than in another one.
	goalPrune = 3.0
)

// pruneCall returns a DeleteObjects for 1,000 keys of the versioned bucket "pruned".
func pruneCall(n int) tenant.Call {
	body := []byte("<Delete><Quiet>true</Quiet>")
	for i := range 1000 {
		body = fmt.Appendf(body, "<Object><Key>%03d/%04d</Key></Object>", n, i)
	}
	body = append(body, "</Delete>"...)
	sum := md5.Sum(body)
	return tenant.REST("s3", "POST", "/pruned?delete", body).
		With("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
}

// runBesidePrune measures small PUTs while tenant A floods another bucket with DeleteObjects: first those of A alone,
// and then those of A and of tenant B together. It returns an error if the goal is missed.
func runBesidePrune(ctx context.Context, c config, opts harness.Options) error {
	opts.Args = append(opts.Args, "--hypervisor", "test")
	s, err := harness.New(opts)
	if err != nil {
		return err
	}
	defer s.Kill()
	var tenants [2]*resident
	for i, name := range []string{"A", "B"} {
		if tenants[i], err = newResident(ctx, s, name, func(int) int { return 2 }); err != nil {
			return err
		}
		defer tenants[i].Close()
	}
	a, b := tenants[0], tenants[1]
	for _, call := range []tenant.Call{
		tenant.REST("s3", "PUT", "/pruned", nil),
		tenant.REST("s3", "PUT", "/pruned?versioning",
			[]byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")),
	} {
		if _, err := a.Do(call); err != nil {
			return err
		}
	}
	prunes := make([]tenant.Call, 4*pruneClients)
	for n := range prunes {
		prunes[n] = pruneCall(n)
	}
	put := func(r *resident) (sample, error) {
		return r.measure(ctx, c.duration, 1, r.object("PUT", "small", harness.Bytes(1, 4*kib)))
	}
	var ratios []float64
	for round := range c.rounds {
		time.Sleep(6 * time.Second) // until B no longer competes
		quiet, err := put(a)
		if err != nil {
			return err
		}
		var pruned, alone, own, other sample
		var failures [4]error
		var running sync.WaitGroup
		running.Go(func() { pruned, failures[0] = a.measure(ctx, 2*c.duration, pruneClients, prunes...) })
		alone, failures[1] = put(a)
		running.Go(func() { other, failures[2] = put(b) })
		own, failures[3] = put(a)
		running.Wait()
		if err := errors.Join(failures[:]...); err != nil {
			return err
		}
		fmt.Printf("round %d: p50 of a PUT %.1f ms; beside the prune %.1f ms; with B, %.1f ms for A and %.1f ms for B; "+
			"%.0f keys deleted per second\n", round+1, ms(quiet.P50), ms(alone.P50), ms(own.P50), ms(other.P50),
			1000*pruned.rate())
		ratios = append(ratios, ms(max(alone.P50, own.P50))/ms(other.P50))
	}
	ratio := measurementOf(ratios).median
	fmt.Printf("a PUT of the pruning account takes %.1f times as long as one of another account\n", ratio)
	if ratio > goalPrune {
		return fmt.Errorf("the goal is %v times", goalPrune)
	}
	return nil
}

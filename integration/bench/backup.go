package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// backupBodies is the number of 1 MiB objects to back up. It is large enough for the backup to outlast two
// measurements.
const backupBodies = 1024

// runBackup measures how much a backup slows down requests. Measurements with and without a backup alternate, because
// the speed of the machine varies over time.
func runBackup(ctx context.Context, c config, server *harness.Server) error {
	t := ourTarget(server)
	if err := t.prepare(); err != nil {
		return err
	}
	e := newEnv(c, t)
	defer e.close()
	if err := e.fill(ctx, "large", 1<<20, backupBodies); err != nil {
		return err
	}
	if err := e.fill(ctx, "read", 4*kib, e.readSet()); err != nil {
		return err
	}
	var gets, puts, getTails, putTails []float64
	for round := range c.rounds {
		var get, put [2]sample // index 0 without a backup, 1 with one
		for turn := range 2 {
			with := (round + turn) % 2
			var err error
			if with == 1 {
				get[1], put[1], err = duringBackup(ctx, e, round)
			} else {
				get[0], put[0], err = foreground(ctx, e, e.duration)
			}
			if err != nil {
				return err
			}
		}
		fmt.Printf("round %d: GET %.0f/s, beside a backup %.0f; PUT %.0f/s, beside %.0f\n", round+1, get[0].rate(),
			get[1].rate(), put[0].rate(), put[1].rate())
		gets, puts = append(gets, get[1].rate()/get[0].rate()), append(puts, put[1].rate()/put[0].rate())
		getTails, putTails = append(getTails, ms(get[1].P99)/ms(get[0].P99)),
			append(putTails, ms(put[1].P99)/ms(put[0].P99))
	}
	g, p := measurementOf(gets), measurementOf(puts)
	fmt.Printf("requests a second beside a backup against without: GET %.2f (±%.2f), PUT %.2f (±%.2f); p99: "+
		"GET %.2f, PUT %.2f\n",
		g.median, g.spread, p.median, p.spread, measurementOf(getTails).median, measurementOf(putTails).median)
	return nil
}

// duringBackup measures requests during the first backup into a new directory. Then it kills the backup.
func duringBackup(ctx context.Context, e *env, round int) (get, put sample, err error) {
	cmd := e.server.Command("backup", filepath.Join(e.server.Data[0], "..", fmt.Sprint("backup", round)), "--keys",
		"none")
	if err := cmd.Start(); err != nil {
		return get, put, err
	}
	get, put, err = foreground(ctx, e, e.duration)
	_ = cmd.Process.Kill()
	// A clean exit means that the backup finished before the kill.
	if cmd.Wait() == nil {
		err = errors.Join(err, errors.New("the backup ended before the measurement; make it shorter"))
	}
	return get, put, err
}

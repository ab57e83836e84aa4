package model

import (
	"fmt"
	"slices"
	"time"
)

// skipGracePeriods makes garbage collection delete now whatever it would delete within days. An idle day of a cluster
// costs too much CPU, so the nodes are stopped while time passes, and restart with short grace periods. These are the
// only changes of default settings, and come after the last fault.
func (a *actor) skipGracePeriods() {
	all := append(slices.Clone(a.nodes()), a.secondary, a.tier)
	for _, n := range all {
		a.require(workSucceeds, n.Stop())
	}
	a.sleep(30 * time.Minute)
	for _, n := range all {
		n.Flags = append(slices.Clone(n.Flags), "--delete-grace", "10s", "--orphan-grace", "10s",
			"--journal-interval", "0") // so that the journal's blobs must disappear too
		n.Launch()
	}
	for _, n := range all {
		a.require(workSucceeds, n.WaitReady())
	}
	a.collectGarbage()
	a.sleep(30 * time.Second) // an orphan is deleted only when a later pass confirms it
	a.collectGarbage()
}

func (a *actor) collectGarbage() {
	for _, n := range a.nodes() {
		a.at(n).mustRun("admin", "gc")
	}
}

// wantStorageReleased checks what the operator can see after all tenants are deleted.
func (a *actor) wantStorageReleased() {
	a.wantEmptyTier()
	a.eventually(nothingLeaks, func() error {
		a.collectGarbage()
		s, blobs := a.status(), 0
		for _, d := range s.Devices {
			blobs += d.Blobs
		}
		if len(s.Devices) == 0 || blobs > 0 || len(s.Compute.States) > 0 {
			return fmt.Errorf("blobs or instances are left: %+v", s)
		}
		return nil
	})
}

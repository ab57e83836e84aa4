package model

import (
	"errors"
	"slices"
	"strings"
	"time"
)

const tieredClass = "STANDARD_IA"

// Tiered objects behave like any others, wherever their data is at the moment.
func (tenantFeatures) Tiering(a *actor) workload { return newBucket(a, tieredClass).workload() }

// The operator moves all tiered data back to the local disks, and out again.
func (operatorFeatures) Tiering(a *actor) workload {
	a.atTier().must(s3("PUT", "/tier", nil))
	a.mustRun("admin", "target", "put", "tier", "--kind", "s3", "--url", a.tier.Endpoint, "--bucket", "tier",
		"--access-key", a.tier.AccessKey, "--secret", a.tier.SecretKey)
	moveOut := func() { a.mustRun("admin", "cold", "map", tieredClass, "tier") }
	moveBack := func() { _, _ = a.run("admin", "cold", "unmap", tieredClass) }
	moveOut()
	return workload{
		operations: []func(){moveOut, moveOut, moveBack}, pause: time.Minute,
		verify: func() {
			moveOut()
			a.eventually(workSucceeds, func() error {
				if len(a.tieredObjects()) == 0 {
					return errors.New("nothing has moved to the remote tier")
				}
				return nil
			})
		},
	}
}

func (a *actor) atTier() *actor { return a.at(a.tier).as(operatorOf(a.tier)) }

func (a *actor) tieredObjects() []string {
	keys := a.atTier().must(s3("GET", "/tier", nil)).Texts("Key")
	return slices.DeleteFunc(keys, func(key string) bool { return strings.HasSuffix(key, "/README") })
}

func (a *actor) wantEmptyTier() {
	a.eventually(nothingLeaks, func() error { return same("the objects in the remote tier", a.tieredObjects(), nil) })
}

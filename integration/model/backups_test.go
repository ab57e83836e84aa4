package model

import (
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
)

// The operator takes backups during the faults. The newest one must have every fact from before its start.
func (operatorFeatures) Backups(a *actor) workload {
	destination := a.cloud.TempDir()
	var saved []fact
	backUp := func() {
		before := a.facts.all()
		a.mustRun("backup", destination, "--keys", "clear") // a passphrase would cost more CPU than the backup
		saved = before
	}
	restore := func() {
		clone := a.cloud.NewNode()
		clone.SecretKey = a.account.SecretKey
		// The clone can reach the paired region and the remote tier, and must leave both alone.
		_, err := a.at(clone).run("restore", destination)
		a.require(dataStays, err)
		a.require(dataStays, clone.Start())
		a.checkFacts(saved, func() *cloudtest.Node { return clone })
		a.require(workSucceeds, clone.Stop())
	}
	return workload{
		operations: []func(){backUp}, pause: 2 * time.Minute, verify: restore,
		cleanUp: func() { a.mustRun("admin", "cold", "forget-backups", destination) },
	}
}

// rebuildMetadata replaces the metadata store of all nodes with what the journal has recorded through all the faults.
func (a *actor) rebuildMetadata() {
	a.sleep(time.Minute)
	command := []string{"rebuild", "--force"}
	for _, n := range a.nodes() {
		a.require(workSucceeds, n.Abort())
		command = append(command, n.Data...)
	}
	_, err := a.run(command...)
	a.require(dataStays, err)
	for _, n := range a.nodes() {
		a.mustRun("repair", "--forget-lost", n.Data[0])
		n.Launch()
	}
	for _, n := range a.nodes() {
		a.require(dataStays, n.WaitReady())
	}
	a.mustRun("admin", "confirm-original")
}

package model

import (
	"net/netip"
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
		// As the documentation demands, the clone is kept away from the original and from its paired region.
		a.cloud.Network.Partition(func(from, to netip.Addr) bool {
			return from == clone.Host.IP && to != a.cloud.Client.IP && to != a.tier.Host.IP
		})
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

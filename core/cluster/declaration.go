package cluster

import (
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/clock"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/journal"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// Declaration declares the control shard rows that belong to the storage packages. Package storage/cluster decides
// separately which of its rows are replicated to hosts.
func Declaration() table.Declaration {
	prefixes := []string{
		cluster.RowPrefix, repair.RingRow, repair.HeldOrphansPrefix, clock.RowPrefix, datadir.AgeRow, journal.RowPrefix,
	}
	return table.Declaration{
		Prefixes: prefixes, Authority: table.NoAuthority(prefixes...),
		Hosts: share.Broadcast(repair.RingRow),
	}
}

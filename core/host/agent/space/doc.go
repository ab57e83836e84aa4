// Package space shares the free space of a host's disk among accounts, and tells the scheduler how much is left. It
// also reports a disk that is dead, read-only or hung.
//
// Volumes are thin-provisioned, so the volumes of a host may be larger than its disk. When the disk falls below
// diskspace.Shared, the [Monitor] suspends ("holds") each volume that keeps growing, if its account uses at least an
// equal share of the total volume space. Below diskspace.Floor it holds every volume that grows. The guests of a held
// volume are paused; if the files are a mirror, the mirror is disconnected. Volumes are released when there is space
// again.
//
// So one account cannot fill the disk for the others or use its reserve, a guest that writes nothing new keeps running,
// and no guest sees a failed write. Holds are kept only in memory: after a restart of the agent a guest runs until its
// volume grows again.
//
// The package needs the names of a volume's files to begin with its id and a dot. It must not depend on their formats,
// or the life cycle of instances.
package space

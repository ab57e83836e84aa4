// Package volume keeps the volumes of one host in line with their records. It creates, resizes, fills (initializes from
// a snapshot) and deletes volumes, takes and stores their snapshots, keeps their mirrors in sync, and hands them over
// to other hosts.
//
// It guarantees that one goroutine at a time changes the files of a volume, or which VM has them open; that every step
// can be repeated after a crash; and that a volume whose files are lost is reported as failed instead of being created
// again empty. layers.go explains how the files of a volume are laid out and changed.
//
// It needs the records of core/ec2/compute and a [Files]: a [Store] on a real host, or [NoFiles] where instances have
// no guests. It must not depend on the life cycle of instances, or the network.
package volume

// Package instance keeps the VMs of one host in line with the records of their instances. It starts, reboots, stops,
// hibernates, migrates and terminates them, attaches and detaches their volumes, and reports what it observes.
//
// It guarantees that a guest executes no instruction before its firewall is in effect, nor, if another host may take it
// over, before it is fenced; that every step can be repeated after a crash; and that slow starts and downloads delay no
// instance that is to be stopped or terminated. reconcile.go and migration.go explain how.
//
// It needs the records of core/ec2/compute, a hypervisor, the host's network and volumes, and a [Files]: a [Store] on a
// real host, or [NoFiles] where instances have no guests. It must not depend on protocols, permissions or quotas, how
// volumes are laid out in files, or how the host lease is held.
package instance

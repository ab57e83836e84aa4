// Package hostnet keeps the network of one host in line with the cloud's network: the VPCs of the instances that run
// here, their firewall rules, and the overlay to other hosts. It runs their flow log collector.
//
// It guarantees that a tap is plugged in only behind its firewall; that changes which arrive together are applied
// together; and that a failure in one VPC does not keep the instances of another VPC from starting or stopping.
// Configuration that another program removes from the kernel is logged and restored.
//
// It needs the desired state from core/ec2/network, the locations of instances from core/ec2/compute, and a Driver that
// configures the kernel. It must not depend on why an instance joins or leaves the network, or anything about disks.
package hostnet

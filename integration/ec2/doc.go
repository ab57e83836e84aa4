// Package ec2 tests the EC2 side of a real server with real guests, through the AWS SDK for Go and its waiters. The
// tiny image boots under libvirt and is reached by ssh at its public address. It is stopped, started, rebooted, powered
// off from inside and destroyed behind the server's back, and the server is killed at every stage. The tests look for
// leaks in libvirt, links, namespaces, nftables and the data directory.
//
// The tests need root, libvirt with qemu, and the Debian packages from which the tiny image is built. Longer runs:
//
//	go test -tags system,long ./integration/ec2 -run TestInstanceActionsSurviveServerKills -kills 200
//	go test -tags system,long ./integration/ec2 -run TestManyInstances -instances 2000 -questions 200 -v
package ec2

#!/bin/sh
# libvirt cannot attach an RBD image with <encryption engine='librbd'> to a running VM. The same disk works at the start.
#
# Expected: the disk is attached.
# Actual: "No secret with id 'libvirt-1-format-encryption-secret0'". libvirt passes the key after it has opened the image.
# Versions: libvirt 9.0, QEMU 7.2, Ceph 16.2.15. Needs root, a running libvirtd, and "make setup WHAT=ceph".
set -eu
dir=$(mktemp -d) script=$(realpath "$(dirname "$0")/../cmd/aureole/ceph.sh") uuid=6b1f1c1e-1111-4111-a111-11111111111
export LIBVIRT_DEFAULT_URI=qemu:///system
trap 'virsh -q "destroy finding; secret-undefine ${uuid}1; secret-undefine ${uuid}2" || true
	sh "$script" "$dir" down; rm -rf "$dir"' EXIT
cd "$dir"
sh "$script" . up 127.0.0.1:33012 1
printf passphrase >passphrase
sh "$script" . rbd create --size 64M volumes/disk
sh "$script" . rbd encryption format volumes/disk luks1 passphrase
for n in 1 2; do echo "<secret ephemeral='yes'><uuid>$uuid$n</uuid></secret>" | virsh -q secret-define /dev/stdin; done
virsh -q "secret-set-value ${uuid}1 --file key; secret-set-value ${uuid}2 --file passphrase --plain"

disk="<disk type='network'><driver type='raw'/><source protocol='rbd' name='volumes/disk'><host name='127.0.0.1' port='33012'/>
<auth username='aureole'><secret type='ceph' uuid='${uuid}1'/></auth>
<encryption format='luks' engine='librbd'><secret type='passphrase' uuid='${uuid}2'/></encryption></source><target dev='vda'/></disk>"
start() {
	echo "<domain type='qemu'><name>finding</name><memory>65536</memory><os><type>hvm</type></os>
	<features><acpi/></features><devices>$1</devices></domain>" | virsh create --paused /dev/stdin
}
start "$disk"
virsh destroy finding
start ""
echo "$disk" | virsh attach-device finding /dev/stdin 2>&1 | tee said
grep -q "No secret with id" said || { echo "This has changed."; exit 1; }

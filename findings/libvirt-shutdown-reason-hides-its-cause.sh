#!/bin/sh
# A virtual machine whose emulator is ended by SIGTERM has the state of one whose guest has powered itself off.
#
# Expected: "shut off (destroyed)" or "shut off (crashed)". The guest has done nothing, and has not synced its disks.
# Actual: "shut off (shutdown)". Only the passing event tells the two apart, so a program that reads the state later takes
#   the signal for the guest's wish, and may then delete the machine.
# Versions: libvirt 9.0 and QEMU 7.2 of Debian 12.
# Source: virDomainShutoffReason, which has one value for both; virDomainEventShutdownDetailType has two.
set -eu
name=finding-$$
dir=$(mktemp -d)
trap 'virsh -q undefine $name >/dev/null; rm -rf "$dir"' EXIT
export LIBVIRT_DEFAULT_URI=qemu:///system LC_ALL=C

cat > "$dir/domain.xml" <<XML
<domain type='qemu'><name>$name</name><memory unit='MiB'>32</memory><os><type arch='x86_64'>hvm</type></os></domain>
XML
virsh -q define "$dir/domain.xml"
virsh -q start --paused $name # the guest executes nothing
kill -TERM "$(cat /run/libvirt/qemu/$name.pid)"
until virsh -q domstate $name | grep -q 'shut off'; do sleep 1; done
virsh -q domstate --reason $name | tee "$dir/said"
grep -qF "shut off (shutdown)" "$dir/said" || { echo "This has changed."; exit 1; }

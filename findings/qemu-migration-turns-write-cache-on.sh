#!/bin/sh
# A guest has turned off the write cache of its virtio disk. After a migration, the cache is on again.
#
# Expected: the setting is device state, and migrates with the device.
# Actual: the target uses the cache mode of its command line. A guest that believes in a write-through disk sends no
#   flushes, so its writes are no longer durable. Output: "source: writethrough", "target: writeback".
# Versions: QEMU 7.2 of Debian 12.
# Source: virtio 1.1, section 5.2.5: a driver with VIRTIO_BLK_F_CONFIG_WCE may set the field "writeback" to 0.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
apt-get download -qq 'qemu-system-x86=1:7.2+*' 'qemu-system-common=1:7.2+*' 2> log || { cat log; exit 1; }
for package in *.deb; do dpkg -x "$package" .; done
export QEMU_MODULE_DIR="$dir/usr/lib/x86_64-linux-gnu/qemu"
truncate -s 1M disk

machine() { # reads monitor commands, and prints the last cache mode that they show
	usr/bin/qemu-system-x86_64 -L /usr/share/seabios -L /usr/share/qemu -accel tcg -m 32 -nodefaults -display none -S \
		-drive id=d,if=none,file=disk,format=raw -device virtio-blk-pci,drive=d,addr=4 -monitor stdio "$@" > said
	sed -n 's/.*Cache mode: *\([a-z]*\).*/\1/p' said | tail -n 1
}

# The monitor plays the driver. It maps the device at port 0xc000, accepts the features FLUSH and CONFIG_WCE, reports
# DRIVER_OK, and clears "writeback".
source=$(printf '%s\n' 'o /w 0xcf8 0x80002010' 'o /w 0xcfc 0xc000' 'o /w 0xcf8 0x80002004' 'o /h 0xcfc 5' \
	'o /b 0xc012 3' 'o /w 0xc004 0xa00' 'o /b 0xc012 7' 'o /b 0xc034 0' 'info block' 'migrate "exec:cat >state"' quit | machine)
: > said
target=$({
	for _ in $(seq 100); do
		echo 'info migrate'
		sleep 0.2
		if grep -q 'status: completed' said; then echo 'info block' && break; fi
	done
	echo quit
} | machine -incoming 'exec:cat state')
echo "source: $source"
echo "target: $target"
[ "$source" = writethrough ] && [ "$target" = writeback ]

#!/bin/sh
# guest.sh DIRECTORY makes disk.qcow2: Debian 13 with systemd and cloud-init as its packages configure them. The disk
# boots by UEFI, and its root partition is the last one, so that cloud-init can grow it. vmlinuz, initrd and cmdline boot
# that disk without UEFI. The script needs root and apt's mirror.
set -eu

out=$1
tree=$out/tree
# shellcheck disable=SC2016 # apt expands the variable
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)

rm -rf --one-file-system "$out"
mkdir -p "$out"
mmdebstrap --quiet --mode=root --variant=minbase --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/doc/*' \
	--dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/man/*' \
	--include=linux-image-cloud-amd64,zstd,systemd-sysv,systemd-boot-efi,udev,dbus,iproute2,openssh-server,sudo \
	--include=cloud-init,cloud-guest-utils,fdisk,e2fsprogs \
	trixie "$tree" "deb ${mirror:?run apt-get update} trixie main"

echo 'LABEL=root / ext4 defaults 0 1' >"$tree/etc/fstab"
rm -f "$tree/etc/hostname" "$tree/etc/resolv.conf" "$tree"/etc/ssh/ssh_host_*
: >"$tree/etc/machine-id"
chroot "$tree" systemctl -q enable systemd-networkd

esp=$out/esp
mkdir -p "$esp/EFI/BOOT" "$esp/loader/entries"
cp "$tree/usr/lib/systemd/boot/efi/systemd-bootx64.efi" "$esp/EFI/BOOT/BOOTX64.EFI"
mv "$tree"/boot/vmlinuz-* "$esp/vmlinuz"
mv "$tree"/boot/initrd.img-* "$esp/initrd"
# A guest on an emulated server fails the check of its timer, and misses systemd's usual deadlines.
cat >"$esp/loader/entries/debian.conf" <<'END'
linux /vmlinuz
initrd /initrd
options root=LABEL=root ro console=ttyS0 quiet no_timer_check mitigations=off systemd.default_timeout_start_sec=900 systemd.default_device_timeout_sec=900
END
cp "$esp/vmlinuz" "$esp/initrd" "$out"
sed -n 's/^options //p' "$esp/loader/entries/debian.conf" >"$out/cmdline"

disk=$out/disk.raw
truncate -s 900M "$disk"
printf 'label: gpt\nstart=1MiB, size=63MiB, type=U\nstart=64MiB, size=832MiB, type=L\n' | sfdisk --quiet "$disk"
mkfs.vfat -F 16 --offset 2048 "$disk" 64512 >/dev/null 2>&1
mcopy -s -i "$disk@@1M" "$esp"/* ::
mke2fs -q -F -t ext4 -L root -E offset=$((64 << 20)) -d "$tree" "$disk" 832M
qemu-img convert -f raw -O qcow2 "$disk" "$out/disk.qcow2"
rm -rf --one-file-system "$tree" "$esp" "$disk"

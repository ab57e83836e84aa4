#!/bin/sh
# root.sh SUITE PACKAGES DIRECTORY makes the disk of a stock Debian server: base.raw, with its kernel (vmlinuz), its
# initrd, and the key with which root signs in (key). It needs root and apt's mirror.
#
# PACKAGES are those that guests need. They are installed already, because the server has no way out of its network.
# So is the Ceph client. Docker, ufw and firewalld are installed too, with their units disabled.
set -eu

suite=$1 packages=$2 out=$3
tree=$out/tree
docker=docker.io,docker-cli,docker-compose
[ "$suite" != bookworm ] || docker=docker.io,docker-compose
# shellcheck disable=SC2016 # apt expands the variable
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)

rm -rf --one-file-system "$out"
mkdir -p "$out"
mmdebstrap --quiet --mode=root --variant=important --skip=cleanup/apt/lists --dpkgopt=force-unsafe-io \
	--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--include=linux-image-amd64,zstd,systemd-sysv,dbus,apparmor,openssh-server,sudo,curl,acl,ca-certificates \
	--include="$packages" --include="awscli,ceph-common,qemu-block-extra,wireguard-tools,$docker,ufw,firewalld" \
	"$suite" "$tree" "deb ${mirror:?run apt-get update} $suite main"
rm "$tree/etc/dpkg/dpkg.cfg.d/99mmdebstrap"

ssh-keygen -q -t ed25519 -N '' -C test -f "$out/key"
install -D -m 600 "$out/key.pub" "$tree/root/.ssh/authorized_keys"
echo '/dev/vda / ext4 errors=remount-ro 0 1' >"$tree/etc/fstab"
echo server >"$tree/etc/hostname"
printf '127.0.0.1 localhost\n127.0.1.1 server\n' >"$tree/etc/hosts"
echo 'nameserver 192.0.2.1' >"$tree/etc/resolv.conf"
# The last byte of the card's MAC address is the last byte of the IP address, so that servers can share this disk.
cat >"$tree/etc/network/interfaces.d/eth0" <<'END'
auto eth0
iface eth0 inet manual
 up ip address add 192.0.2.$((0x$(cut -d: -f6 /sys/class/net/eth0/address)))/24 dev eth0
 up ip route add default via 192.0.2.1
END
# With an ID, the first boot does not enable units by their presets.
tr -d - </proc/sys/kernel/random/uuid >"$tree/etc/machine-id"
chroot "$tree" systemctl -q disable docker.service docker.socket containerd ufw firewalld \
	apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer fstrim.timer

cp "$tree"/boot/vmlinuz-* "$out/vmlinuz"
cp "$tree"/boot/initrd.img-* "$out/initrd"
mke2fs -q -t ext4 -d "$tree" "$out/base.raw" 40G
rm -rf --one-file-system "$tree"

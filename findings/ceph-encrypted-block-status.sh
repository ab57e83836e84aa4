#!/bin/sh
# "qemu-img convert" of an encrypted RBD image succeeds, and the copy lacks data.
#
# Expected: the copy has the MiB that was written at 41 MiB.
# Actual: it has zeros there. With fast-diff, librbd lists the allocated ranges at offsets that include the LUKS header,
#   so QEMU takes the data for a hole.
# Versions: Ceph 16.2.15 and QEMU 7.2 of Debian 12.
set -eu
dir=$(mktemp -d)
cluster="sh $(realpath "$(dirname "$0")")/../cmd/aureole/ceph.sh $dir/ceph"
trap '$cluster down; rm -rf "$dir"' EXIT
cd "$dir"
# The clients are pinned. The cluster's daemons are those of "make setup WHAT=ceph".
apt-get download -qq 'qemu-utils=1:7.2+*' 'qemu-block-extra=1:7.2+*' 'librbd1=16.2.15+*' 'librados2=16.2.15+*' \
	'ceph-common=16.2.15+*' 2>log || { cat log; exit 1; }
for package in *.deb; do dpkg -x "$package" .; done
export PATH="$dir/usr/bin:$PATH" LD_LIBRARY_PATH="$dir/usr/lib/x86_64-linux-gnu"
export QEMU_MODULE_DIR="$LD_LIBRARY_PATH/qemu"
$cluster up 127.0.0.1:26789 1 >/dev/null
export CEPH_CONF="$dir/ceph/ceph.conf"

printf passphrase >key
rbd create volumes/disk --size 128M
rbd encryption format volumes/disk luks1 key
set -- --object secret,id=key,file=key --image-opts \
	driver=rbd,pool=volumes,image=disk,encrypt.format=luks,encrypt.key-secret=key
qemu-io "$@" -c 'write -q -P 7 41M 1M' -c 'read -q -P 7 41M 1M'
qemu-img convert "$@" -O raw copy
byte=$(od -An -tu1 -j $((41 << 20)) -N 1 copy)
echo "the image has 7 at 41 MiB, and its copy has" $byte
[ $byte = 0 ]

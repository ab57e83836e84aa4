#!/bin/sh
# nat-tools.sh DIRECTORY makes DIRECTORY/nat.tar for the tiny image in DIRECTORY: this machine's nft, and the modules of
# the image's kernel for masquerading, numbered in the order in which they must be loaded.
set -eu
[ ! -e "$1/nat.tar" ] || exit 0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download -qq "linux-image-$(grep -a -o -m 1 '[0-9][0-9a-z.+-]*-cloud-amd64' "$1/vmlinuz" | head -n 1)"
dpkg-deb -x ./*.deb kernel
mkdir nat
n=10
for module in crc32c_generic libcrc32c nfnetlink nf_tables nf_defrag_ipv4 nf_defrag_ipv6 nf_conntrack nf_nat nft_chain_nat nft_masq; do
	n=$((n + 1))
	find kernel -name $module.ko.xz -exec unxz {} +
	find kernel -name $module.ko -exec cp {} nat/$n.ko \;
done
nft=$(command -v nft)
ldd "$nft" | grep -o '/[^ ]*' | xargs cp -t nat "$nft"
tar -cf "$1/nat.tar.new" nat
mv "$1/nat.tar.new" "$1/nat.tar"

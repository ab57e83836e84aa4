#!/bin/sh
# apt.sh KEY DIRECTORY PACKAGE... makes a new directory an apt repository with the suite "stable", and signs it with a
# key of gpg. The public key is in the repository as aureole.asc.
set -eu
key=$1 out=$2
shift 2

mkdir "$out" "$out/pool"
cp "$@" "$out/pool"
cd "$out"
archs=$(for deb in pool/*.deb; do dpkg-deb -f "$deb" Architecture; done | sort -u | xargs)
for arch in $archs; do
	mkdir -p "dists/stable/main/binary-$arch"
	apt-ftparchive --arch "$arch" packages pool >"dists/stable/main/binary-$arch/Packages"
done
field=APT::FTPArchive::Release
apt-ftparchive -o $field::Origin=Aureole -o $field::Label=Aureole -o $field::Suite=stable -o $field::Codename=stable \
	-o $field::Components=main -o "$field::Architectures=$archs" release dists/stable >Release
gpg --batch --local-user "$key" --digest-algo SHA512 --output dists/stable/InRelease --clearsign Release
rm Release
gpg --batch --armor --output aureole.asc --export "$key"

#!/bin/sh
# Installs what a tier of tests needs: setup.sh system|long|automation. Each tier includes the tiers before it.
#
#   system      libvirt and qemu, network tools, restic, boto3 and the AWS CLI v1, OpenTofu, rclone, litestream, MySQL
#   long        all other clients; kopia and the previous version of the server are built from their sources
#   automation  Ansible with its collections, salt-cloud, Cloud Custodian, and Packer's builder for EC2
#
# setup.sh dist includes none of them. It installs a Debian root file system and the tools that check the packages.
# setup.sh server includes none either. It makes the disks of two Debian servers and of a Debian guest, and the
# previous package.
# setup.sh console includes none either. It installs Node.js and Chromium.
# setup.sh ceph installs only Ceph and QEMU's driver for it.
# setup.sh vitess installs only MySQL, etcd and Vitess. Vitess is built from its sources, which takes nine CPU minutes.
#
# The script needs root on Debian, and micromamba. Programs that do not come from Debian go into the test cache:
# AUREOLE_TEST_CACHE, or aureole-test in the user's cache directory. A second run leaves alone what is installed.
# The databases go into AUREOLE_TEST_DATABASES or /var/cache/aureole-databases, because Vitess refuses to run as root.
set -eu

tier=${1:-}
here=$(cd "$(dirname "$0")" && pwd)
cache=${AUREOLE_TEST_CACHE:-${XDG_CACHE_HOME:-${HOME:-/root}/.cache}/aureole-test}
conda_packages="opentofu=1.11.5 rclone=1.73.3 litestream=0.5.10"
databases=${AUREOLE_TEST_DATABASES:-/var/cache/aureole-databases}
mysql_packages="mysql-server=8.4.2 mysql-client=8.4.2"
etcd_package=etcd=3.4.16
vault_package=vault=2.0.1
awscli_package=awscli=2.36.47
cosign_package=cosign=3.0.4
duckdb_packages="duckdb-cli=1.5.1 duckdb-extension-httpfs=1.5.1"
# Later versions of pyarrow do not fit the validator's NumPy.
focus_packages="focus-validator==2.2.1 pyarrow==21.0.0"
ansible_version=12.3.0
custodian_version=0.9.53
salt_version=3007.16
kopia_version=v0.22.3
# The commit that the tests of upgrades start from.
previous_commit=62f46e3a220903edb1139837d8befc5fedf62aa6

say() { printf 'setup: %s\n' "$*"; }
fail() { say "$*" >&2; exit 1; }

# retry COMMAND... tries a download four times, because package servers are sometimes unreachable.
retry() {
	for wait in 5 20 60; do
		"$@" && return
		say "failed, trying again in $wait s: $*" >&2
		sleep $wait
	done
	"$@"
}

# debian PACKAGE... installs the packages that are missing.
debian() {
	missing=""
	for package; do
		[ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing="$missing $package"
	done
	[ -n "$missing" ] || return 0
	say "apt-get install$missing"
	export DEBIAN_FRONTEND=noninteractive
	retry apt-get update -qq
	# shellcheck disable=SC2086 # the list is meant to be split
	retry apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends $missing >/dev/null
}

# once RESULT VERSION COMMAND... runs the command unless the file RESULT in the cache was made for this VERSION.
once() {
	result=$cache/$1 stamp=$cache/stamps/$(printf %s "$1" | tr / -) version=$2
	shift 2
	if [ -e "$result" ] && [ "$(cat "$stamp" 2>/dev/null)" = "$version" ]; then return; fi
	say "installing $result"
	rm -f "$stamp"
	"$@"
	printf '%s\n' "$version" >"$stamp"
}

checksum() { cat "$@" | sha256sum; }

# venv NAME PIP-ARGUMENT... makes a virtual environment of Python in the cache.
venv() {
	dir=$cache/$1
	shift
	rm -rf "$dir"
	/usr/bin/python3 -m venv "$dir"
	retry "$dir/bin/pip" install --quiet --disable-pip-version-check "$@"
}

conda_programs() {
	command -v micromamba >/dev/null || fail "micromamba is not on PATH. The tests take $conda_packages from conda-forge;" \
		"see https://mamba.readthedocs.io for how to install micromamba."
	rm -rf "$cache/conda"
	# shellcheck disable=SC2086 # the list is meant to be split
	retry micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$cache/conda" \
		--override-channels --channel conda-forge $conda_packages >/dev/null
}

# Debian's AWS CLI is older than "aws login".
awscli_program() {
	rm -rf "$cache/awscli"
	retry micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$cache/awscli" \
		--override-channels --channel conda-forge $awscli_package >/dev/null
	ln -sf ../awscli/bin/aws "$cache/bin/aws-current"
}

vault_program() {
	rm -rf "$cache/vault"
	retry micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$cache/vault" \
		--override-channels --channel conda-forge $vault_package >/dev/null
	ln -sf ../vault/bin/vault "$cache/bin/vault"
}

cosign_program() {
	rm -rf "$cache/cosign"
	retry micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$cache/cosign" \
		--override-channels --channel conda-forge $cosign_package >/dev/null
	ln -sf ../cosign/bin/cosign "$cache/bin/cosign"
}

duckdb_program() {
	rm -rf "$cache/duckdb"
	# shellcheck disable=SC2086 # the list is meant to be split
	retry micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$cache/duckdb" \
		--override-channels --channel conda-forge $duckdb_packages >/dev/null
	ln -sf ../duckdb/bin/duckdb "$cache/bin/duckdb"
}

# focus-validator needs Python 3.12, and finds its list of currencies only from the directory that has its package.
focus_validator() {
	rm -rf "$cache/focus"
	retry micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$cache/focus" \
		--override-channels --channel conda-forge python=3.12 pip >/dev/null
	# shellcheck disable=SC2086 # the list is meant to be split
	retry "$cache/focus/bin/pip" install --quiet --no-compile --root-user-action ignore $focus_packages
	printf '#!/bin/sh\ncd "%s" && exec ../../../bin/focus-validator --block-download "$@"\n' \
		"$cache/focus/lib/python3.12/site-packages" >"$cache/bin/focus-validator"
	chmod +x "$cache/bin/focus-validator"
}

javascript_sdk() {
	rm -rf "$cache/js"
	mkdir -p "$cache/js"
	cp "$here/clients/js/package.json" "$cache/js/"
	# The SDK needs Node 20, and Debian 12 has 18. Node itself is also an npm package.
	node=
	[ "$(node -p 'process.versions.node.split(".")[0]')" -ge 20 ] || node=node@22
	(cd "$cache/js" && retry npm install --silent --no-audit --no-fund --no-package-lock $node >/dev/null)
}

cdk_packages() {
	rm -rf "$cache/cdk"
	mkdir -p "$cache/cdk"
	cp "$here/../examples/cdk/package.json" "$cache/cdk/"
	(cd "$cache/cdk" && retry npm install --silent --no-audit --no-fund --no-package-lock >/dev/null)
}

# The last aws-cfn-bootstrap on PyPI needs Python 2.
cfn_bootstrap() {
	rm -rf "$cache/python2"
	retry micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$cache/python2" \
		--override-channels --channel conda-forge python=2.7 pip >/dev/null
	retry "$cache/python2/bin/pip" install --quiet pystache==0.5.4 "aws-cfn-bootstrap==$1"
}

# go_build NAME DIRECTORY FLAG... builds the main package of a separate Go module.
go_build() {
	name=$1 dir=$2
	shift 2
	(cd "$dir" && retry env GOFLAGS=-buildvcs=false CGO_ENABLED=0 go build "$@" -ldflags '-s -w' -o "$cache/bin/$name" .)
}

# kopia is built in a copy of its source, because "go install" asks for lists that not every module proxy serves.
kopia() {
	module=github.com/kopia/kopia@$kopia_version
	(cd / && retry env GOFLAGS= go mod download "$module")
	source=$(cd / && GOFLAGS= go mod download -json "$module" | sed -n 's/^.*"Dir": "\(.*\)".*$/\1/p')
	work=$(mktemp -d)
	cp -r "$source/." "$work"
	chmod -R u+w "$work"
	go_build kopia "$work" -tags nohtmlui
	rm -rf "$work"
}

# previous_source unpacks the previous commit into a new directory, $work.
previous_source() {
	git -C "$here" cat-file -e "$previous_commit^{commit}" ||
		fail "the tests of upgrades need commit $previous_commit, which this clone lacks; try git fetch --unshallow"
	work=$(mktemp -d)
	git -C "$here/.." archive "$previous_commit" | tar -x -C "$work"
}

previous_server() {
	previous_source
	go_build aureole-previous "$work/cmd/aureole" -trimpath
	rm -rf "$work"
}

previous_package() {
	previous_source
	DIST_VERSION=0.0.0 SOURCE_DATE_EPOCH=$(git -C "$here" log -1 --format=%ct $previous_commit) sh "$work/packaging/build.sh" amd64
	cp "$work"/dist/*_amd64.deb "$cache/server/previous.deb"
	rm -rf "$work"
}

# database_programs NAME PACKAGE...
database_programs() {
	prefix=$databases/$1
	shift
	command -v micromamba >/dev/null || fail "micromamba is not on PATH. It installs $* from conda-forge;" \
		"see https://mamba.readthedocs.io for how to install micromamba."
	rm -rf "$prefix"
	retry micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$prefix" \
		--override-channels --channel conda-forge "$@" >/dev/null
}

# Tests copy this data directory, which is much faster than to initialize their own.
mysql_data() {
	rm -rf "$databases/mysql-data"
	"$databases/mysql/bin/mysqld" --no-defaults --user=root --initialize-insecure --log-error-verbosity=1 \
		--innodb-redo-log-capacity=8M --datadir="$databases/mysql-data"
}

mysql_server() {
	umask 022
	mkdir -p "$databases"
	ln -sfn "$databases" "$cache/databases"
	# shellcheck disable=SC2086 # the list is meant to be split
	once databases/mysql/bin/mysqld "$mysql_packages" database_programs mysql $mysql_packages
	once databases/mysql-data "$mysql_packages" mysql_data
}

# "go install" refuses Vitess's module, so its programs are the tools of a separate module.
vitess_programs() {
	retry env CGO_ENABLED=0 PATH="$PATH:/usr/local/go/bin" go -C "$here/vitess/programs" build -buildvcs=false \
		-ldflags '-s -w' -o "$databases/vitess/" tool
}

vitess_tier() {
	debian iproute2 openssl procps
	mysql_server
	once databases/etcd/bin/etcd $etcd_package database_programs etcd $etcd_package
	once databases/vitess/vtgate "$(checksum "$here/vitess/programs/go.mod")" vitess_programs
}

ceph_tier() { debian ceph-common ceph-mon ceph-osd iproute2 procps qemu-block-extra qemu-utils; }

system_tier() {
	debian busybox curl iproute2 iptables isc-dhcp-client nftables nginx-light ntpsec-ntpdig oathtool openssh-client \
		bind9-dnsutils openssl pebble python3 python3-venv restic sqlite3
	sh "$here/../hypervisor/setup.sh"
	requirements=$here/clients/python/requirements.txt
	once py/bin/aws "$(checksum "$requirements")" venv py -r "$requirements"
	once conda/bin/tofu "$conda_packages" conda_programs
	mysql_server
}

# Installs the libraries that a pom.xml of integration/messaging names.
jars() {
	command -v mvn >/dev/null && command -v javac >/dev/null || debian default-jdk-headless maven
	rm -rf "$cache/jars-$1"
	retry mvn -q -B -f "$here/messaging/testdata/$1/pom.xml" dependency:copy-dependencies -DoutputDirectory="$cache/jars-$1"
}

# The servers that bench/queues compares with.
queues_tier() {
	debian iproute2 python3-venv
	once moto/bin/moto_server 5.2.7 venv moto moto==5.2.7 flask flask-cors
	once jars-elasticmq "$(checksum "$here/messaging/testdata/elasticmq/pom.xml")" jars elasticmq
}

long_tier() {
	# python3-boto is the old SDK, which signs with Signature Version 2.
	debian awscli chromium-headless-shell debootstrap jq pgbackrest postgresql python3-boto rclone s3cmd s3fs strace
	debian fish python3-pytest # for the examples in --help
	command -v npm >/dev/null || debian nodejs npm
	# s3fs mounts through /dev/fuse, which minimal containers lack.
	[ -e /dev/fuse ] || modprobe fuse 2>/dev/null || true
	[ -e /dev/fuse ] || mknod -m 666 /dev/fuse c 10 229
	extra=$here/clients/python/requirements-long.txt
	once py-long/bin/python "$(checksum "$requirements" "$extra")" venv py-long -r "$requirements" -r "$extra"
	once js/node_modules/@aws-sdk/client-s3 "$(checksum "$here/clients/js/package.json")" javascript_sdk
	once bin/aureole-previous $previous_commit previous_server
	once bin/aws-current $awscli_package awscli_program
	once bin/vault $vault_package vault_program
	once bin/cosign $cosign_package cosign_program
	once bin/duckdb "$duckdb_packages" duckdb_program
	once bin/focus-validator "$focus_packages" focus_validator
	once qemu-guest-agent/usr/sbin/qemu-ga 1 unpack qemu-guest-agent
	once octodns/bin/octodns-sync 1.3.1 venv octodns octodns-route53==1.3.1
	ln -sf ../octodns/bin/octodns-sync "$cache/bin/octodns-sync"
	once cdk/node_modules/aws-cdk "$(checksum "$here/../examples/cdk/package.json")" cdk_packages
	once python2/bin/cfn-init 1.4.post31 cfn_bootstrap 1.4.post31
	once sceptre/bin/sceptre 4.7.0 venv sceptre sceptre==4.7.0
	once celery/bin/celery 5.7.0 venv celery 'celery[sqs]==5.7.0'
	once jars-java "$(checksum "$here/messaging/testdata/java/pom.xml")" jars java
	once bin/kopia $kopia_version kopia
	lease=$here/clients/lease
	once bin/litestream-lease "$(checksum "$lease/main.go" "$lease/go.sum")" go_build litestream-lease "$lease"
}

automation_tier() {
	debian packer
	once ansible/bin/ansible-playbook $ansible_version venv ansible "ansible==$ansible_version" boto3
	ln -sf ../ansible/bin/ansible-playbook "$cache/bin/ansible-playbook"
	once salt/bin/salt-cloud $salt_version venv salt "salt==$salt_version"
	ln -sf ../salt/bin/salt-cloud "$cache/bin/salt-cloud"
	once custodian/bin/custodian $custodian_version venv custodian "c7n==$custodian_version"
	ln -sf ../custodian/bin/custodian "$cache/bin/custodian"
	packer=$here/ec2/testdata/packer
	once bin/packer-ebs "$(checksum "$packer/main.go" "$packer/go.sum")" go_build packer-ebs "$packer"
}

dist_tools() {
	rm -rf "$cache/dist-tools"
	retry micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$cache/dist-tools" \
		--override-channels --channel conda-forge "$@" >/dev/null
}

# unpack PACKAGE unpacks a package of Debian into the cache, because its installation would start a service.
unpack() {
	work=$(mktemp -d)
	chown _apt "$work" # apt downloads as a user of its own
	(cd "$work" && retry apt-get download -qq "$1" && dpkg-deb -x "$1"_*.deb "$cache/$1")
	rm -rf "$work"
}

# dist_root INSTALLED DOWNLOADED makes a Debian with the first list of packages, on which apt-get can install the second
# list without a network.
dist_root() {
	root=$cache/dist-root
	rm -rf --one-file-system "$root"
	mmdebstrap --quiet --variant=minbase --include="$1" --skip=cleanup/apt \
		--customize-hook="chroot \"\$1\" sh -c 'apt-get clean && apt-get install -qq -d --no-install-recommends $2'" \
		bookworm "$root"
}

# instance_packages prints the packages that "aureole enable-instances" installs.
instance_packages() { sed -n 's/^const instancePackages = "\(.*\)"$/\1/p' "$here/../cmd/internal/cli/enable_instances.go"; }

dist_tier() {
	debian apt-utils curl gnupg iproute2 mmdebstrap openssl procps python3-venv rpm skopeo systemd-container umoci
	set -- docker-compose=5.5.1 etcd=3.4.16 kubernetes-client=1.34.3 kubernetes-helm=4.2.0 kubernetes-server=1.34.3
	once dist-tools/bin/kubectl "$*" dist_tools "$@"
	once prometheus/usr/bin/promtool 1 unpack prometheus
	set -- awscli,ca-certificates,curl,dbus,man-db,rpm,sudo,systemd-sysv \
		"$(instance_packages)"
	once dist-root/usr/bin/dpkg "$*" dist_root "$@"
}

# Only a server can take the tiny image, which its command builds on the way.
tiny_image() {
	rm -rf "$cache/server/tinyimage"
	aureole=$here/../bin/aureole work=$(mktemp -d)
	"$aureole" serve --data "$work" --listen 127.0.0.1:0 --admin-listen 127.0.0.1:0 --console-listen off >/dev/null 2>&1 &
	server=$! status=0
	while [ ! -e "$work/server.json" ] && kill -0 $server; do sleep 1; done
	retry "$aureole" image tiny --data "$work" --force --dir "$cache/server/tinyimage" || status=$?
	kill $server && wait $server
	rm -rf "$work"
	return $status
}

server_tier() {
	ceph_tier
	sh "$here/../hypervisor/setup.sh" # for the simulated host of TestRedundantVolumes
	debian apt-utils binutils dosfstools e2fsprogs fdisk gnupg iproute2 mmdebstrap mtools openssh-client qemu-system-x86 qemu-utils
	for suite in trixie bookworm; do
		once "server/$suite/base.raw" "$(instance_packages | checksum - "$here/server/root.sh")" \
			sh "$here/server/root.sh" $suite "$(instance_packages)" "$cache/server/$suite"
	done
	once server/guest/disk.qcow2 "$(checksum "$here/server/guest.sh")" sh "$here/server/guest.sh" "$cache/server/guest"
	once server/previous.deb $previous_commit previous_package
	once server/tinyimage "$(checksum "$here"/../hypervisor/tinyimage/*.go "$here"/../hypervisor/tinyimage/guest/*)" tiny_image
}

migration_programs() {
	command -v micromamba >/dev/null || fail "micromamba is not on PATH. It installs $* from conda-forge."
	rm -rf "$cache/migration"
	retry micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$cache/migration" \
		--override-channels --channel conda-forge "$@" >/dev/null
}

migration_tier() {
	debian iproute2 memcached python3-swift python3-swiftclient python3-venv restic
	requirements=$here/clients/python/requirements.txt
	once py/bin/aws "$(checksum "$requirements")" venv py -r "$requirements"
	set -- minio-server=2025.01.20.14.49.07 minio-client=2025.08.13.08.35.41 garage=2.2.0 seaweedfs=4.18 rclone=1.73.3
	once migration/bin/minio "$*" migration_programs "$@"
}

console_tier() {
	debian chromium-headless-shell curl fonts-dejavu-core
	command -v npm >/dev/null || debian nodejs npm
}

case $tier in
system | long | automation | dist | console | vitess | ceph | migration | queues | server) ;;
*) fail "usage: setup.sh system|long|automation|dist|console|vitess|ceph|migration|queues|server" ;;
esac
[ "$(id -u)" = 0 ] || fail "the $tier tests need root; \"make test\" does not"
# The release gate runs suites side by side, and they share apt and the cache. With --close, a daemon that this script
# starts does not inherit the lock.
[ -n "${AUREOLE_SETUP_LOCKED:-}" ] || exec flock --close /run/aureole-setup.lock env AUREOLE_SETUP_LOCKED=1 sh "$0" "$@"
mkdir -p "$cache/bin" "$cache/stamps"

case $tier in
dist | console | vitess | ceph | migration | queues | server)
	"${tier}_tier"
	exit
	;;
esac
system_tier
[ "$tier" = system ] || long_tier
[ "$tier" != automation ] || automation_tier
say "ready for the $tier tests"

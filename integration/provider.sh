#!/bin/sh
# Usage: provider.sh VERSION
#
# Makes that version of Terraform's AWS provider the one that the tests use, and fetches it from conda-forge if it is not
# in the test cache. Each version takes about 1 GiB, so only "make test-long WHAT=terraform" calls this.
set -eu

cache=${AUREOLE_TEST_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/aureole-test}
prefix=$cache/provider-$1
# With this name, $prefix/plugins is a mirror for "tofu init".
mirror=$prefix/plugins/registry.opentofu.org

if [ ! -d "$mirror" ]; then
	rm -rf "$prefix"
	micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$prefix" --override-channels \
		--channel conda-forge --no-deps "terraform-provider-aws=$1" >/dev/null
	mv "$prefix/plugins/registry.terraform.io" "$mirror"
fi
mkdir -p "$cache/bin"
ln -sf "$(find "$mirror" -name 'terraform-provider-aws_*')" "$cache/bin/terraform-provider-aws"

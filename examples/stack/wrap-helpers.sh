#!/bin/sh
# wrap-helpers.sh DIRECTORY [ENDPOINT]: run as root in an image that has aws-cfn-bootstrap's scripts in DIRECTORY.
#
# Those scripts call Amazon unless they get --url. This puts wrappers that add --url into /opt/aws/bin, where templates
# expect the scripts. ENDPOINT is what the metadata service has under services/endpoint.
set -eu
from=${1:?give the directory of cfn-init} endpoint=${2:-http://169.254.169.200}
mkdir -p /opt/aws/bin /opt/aws/libexec
for name in cfn-init cfn-signal cfn-get-metadata; do
	[ -e /opt/aws/libexec/$name ] || cp -L "$from/$name" /opt/aws/libexec/
	rm -f /opt/aws/bin/$name
	printf '#!/bin/sh\nexec /opt/aws/libexec/%s --url %s "$@"\n' $name "$endpoint" >/opt/aws/bin/$name
	chmod 755 /opt/aws/bin/$name
done

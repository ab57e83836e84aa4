#!/bin/sh
# Runs in each guest at its first boot. Terraform fills in the release and the balancer's name.
set -e
mkdir -p /srv/www
echo "release ${release} on $(imds meta-data/instance-id)" >/srv/www/index.html
imds meta-data/autoscaling/target-lifecycle-state >/srv/www/state
httpd -p 80 -h /srv/www

# The guest has no public address. It reaches the public side of its own balancer through the NAT gateway.
until wget -q -O /srv/www/through-nat "http://${balancer}/"; do sleep 5; done &

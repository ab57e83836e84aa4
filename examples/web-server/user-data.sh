#!/bin/sh
# Runs in the guest at its first boot: fetches the page from S3 with the instance's role, and serves it.
set -e
mkdir -p /srv/www
aws-call s3 /web-server/index.html >/srv/www/index.html
imds meta-data/instance-id >/srv/www/instance-id
httpd -p 80 -h /srv/www

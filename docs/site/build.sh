#!/bin/sh
# What "make docs" does. SITE_URL is where the site will be served, and SOURCE_URL where links to source files lead.
set -eu
cd "$(dirname "$0")/../.."

if ! cmp -s docs/site/requirements.txt bin/zensical/installed; then
	python3 -m venv --clear bin/zensical
	bin/zensical/bin/pip install --quiet --disable-pip-version-check -r docs/site/requirements.txt
	cp docs/site/requirements.txt bin/zensical/installed
fi
rm -rf bin/site bin/site-source
bin/zensical/bin/python docs/site/prepare.py bin/site-source
bin/zensical/bin/zensical build --strict --config-file bin/site-source/mkdocs.yml
mv bin/site-source/site bin/site
node docs/site/check-search.mjs bin/site
echo 'To read the site: python3 -m http.server --bind 127.0.0.1 --directory bin/site'

#!/bin/sh
# boto3's list_objects returns another prefix than it was asked for.
#
# Expected: boto3 asks for encoded names by itself (encoding-type=url) and decodes them again, so Prefix in the response is the
# prefix of the request, and every key begins with it. list_objects_v2 and list_object_versions do so.
# Actual: list_objects decodes keys, markers and common prefixes, but not Prefix. Partitions such as "year=2026/" come back as
# "year%3D2026/": a program that cuts the prefix off the keys cuts nothing or too much, without an error. Most prefixes have
# only letters and slashes, which are not encoded, so tests pass. Authors of servers look for the fault in their own response.
# Version: boto3 and botocore 1.45.7.
# Sources: github.com/boto/boto3/issues/3534, which was not reproduced because the prefix tried had only letters and a slash.
# That Amazon encodes this element: github.com/aws/aws-sdk-java/issues/611, the same fault in the SDK for Java, fixed there.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/python"
"$dir/python/bin/pip" install --quiet boto3==1.45.7 botocore==1.45.7

cat > "$dir/finding.py" <<'PY'
import http.server, threading, urllib.parse
import boto3, botocore.config

KEY, PREFIX = "year=2026/sales.csv", "year=2026/"


class S3(http.server.BaseHTTPRequestHandler):
    """Responds to both kinds of listings as Amazon does."""

    def do_GET(self):
        query = urllib.parse.parse_qs(urllib.parse.urlsplit(self.path).query)
        assert query["encoding-type"] == ["url"] and query["prefix"] == [PREFIX]
        body = f"""<?xml version="1.0" encoding="UTF-8"?>
<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Name>sales</Name><Prefix>{urllib.parse.quote(PREFIX)}</Prefix>
<MaxKeys>1000</MaxKeys><EncodingType>url</EncodingType><IsTruncated>false</IsTruncated>
<Contents><Key>{urllib.parse.quote(KEY)}</Key><Size>1</Size></Contents></ListBucketResult>""".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), S3)
threading.Thread(target=server.serve_forever, daemon=True).start()
s3 = boto3.client("s3", endpoint_url=f"http://127.0.0.1:{server.server_port}", region_name="us-east-1", aws_access_key_id="id",
                  aws_secret_access_key="secret", config=botocore.config.Config(s3={"addressing_style": "path"}))
found = {}
for name in "list_objects", "list_objects_v2":
    response = getattr(s3, name)(Bucket="sales", Prefix=PREFIX)
    key, found[name] = response["Contents"][0]["Key"], response["Prefix"]
    print(f"{name}: Prefix {found[name]!r}, key {key!r}, key without prefix {key.removeprefix(found[name])!r}")
if found != {"list_objects": "year%3D2026/", "list_objects_v2": PREFIX}:
    raise SystemExit("This has changed.")
PY
env -u AWS_PROFILE NO_PROXY=127.0.0.1 AWS_CONFIG_FILE=/dev/null "$dir/python/bin/python" "$dir/finding.py"

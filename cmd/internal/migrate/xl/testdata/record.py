"""Makes drives.tar.gz: four drives that a real MinIO has written, and want.json, what its S3 API says about them.

Needs boto3, and minio and mc on the PATH. Run it in this directory, in a network namespace of its own.
"""
import base64
import hashlib
import json
import os
import subprocess
import tempfile

import boto3
import botocore.config

work = tempfile.TemporaryDirectory()
env = dict(os.environ, HOME=work.name, MINIO_CI_CD="1", MINIO_UPDATE="off", MINIO_BROWSER="off",
           MINIO_KMS_SECRET_KEY="test:" + base64.b64encode(bytes(32)).decode(), MINIO_COMPRESSION_ENABLE="on",
           MINIO_COMPRESSION_ALLOW_ENCRYPTION="on", MC_HOST_m="http://minioadmin:minioadmin@127.0.0.1:9000")
server = subprocess.Popen(["minio", "server", "--quiet", "d{1...4}"], cwd=work.name, env=env)
s3 = boto3.client("s3", "us-east-1", endpoint_url="http://127.0.0.1:9000", aws_access_key_id="minioadmin",
                  aws_secret_access_key="minioadmin",
                  config=botocore.config.Config(request_checksum_calculation="when_required"))
want = {}


def mc(line):
    subprocess.run(["mc"] + line.split(), cwd=work.name, env=env, check=True)


def body(size):
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def record(key):
    r = s3.get_object(Bucket="bucket", Key=key, ChecksumMode="ENABLED")
    digest = hashlib.md5(r["Body"].read()).hexdigest()
    line = [r.get("VersionId", "null"), r["ContentLength"], r["ETag"].strip('"'), digest, r.get("ChecksumCRC32", "")]
    want.setdefault(key, []).insert(0, " ".join(map(str, line)))


def put(key, size, **more):
    s3.put_object(Bucket="bucket", Key=key, Body=body(size), **more)
    record(key)


def multipart(key, **more):
    upload = dict(Bucket="bucket", Key=key)
    upload["UploadId"] = s3.create_multipart_upload(ChecksumAlgorithm="CRC32", **upload, **more)["UploadId"]
    parts = []
    for number, size in (2, 5 << 20), (7, 1001):
        r = s3.upload_part(PartNumber=number, Body=body(size), ChecksumAlgorithm="CRC32", **upload)
        parts.append(dict(PartNumber=number, ETag=r["ETag"], ChecksumCRC32=r["ChecksumCRC32"]))
    s3.complete_multipart_upload(MultipartUpload=dict(Parts=parts), **upload)
    record(key)


try:
    mc("ready m")
    s3.create_bucket(Bucket="bucket")
    for name, length in {"empty": 0, "dir/": 0, "a": 1, "a/below": 3, "inline": 100_001, "blocks": (1 << 20) + 7,
                         "compressed.txt": 3 << 20, "versions": 10}.items():
        put(name, length)
    put("s3 <é>", 300, ServerSideEncryption="AES256", ChecksumAlgorithm="CRC32")
    put("s3-empty", 0, ServerSideEncryption="AES256")
    put("kms.txt", 70_000, ServerSideEncryption="aws:kms", SSEKMSKeyId="test",
        SSEKMSEncryptionContext=base64.b64encode(b'{"a":"b"}').decode())
    multipart("parts.txt")
    multipart("s3-parts.txt", ServerSideEncryption="AES256")
    mc("version enable m/bucket")
    put("versions", 20)
    want["versions"].insert(0, s3.delete_object(Bucket="bucket", Key="versions")["VersionId"] + " marker")
    put("versions", 40_000)
    mc("admin user add m alice alice-secret")
    mc("admin policy attach m readwrite --user alice")
finally:
    server.terminate()
    server.wait()
with open(work.name + "/want.json", "w") as f:
    json.dump(want, f)
subprocess.run(["tar", "-czf", os.path.abspath("drives.tar.gz"), "--exclude=tmp", "--exclude=.usage*",
                "--exclude=config.json", "want.json", "d1", "d2", "d3", "d4"], cwd=work.name, check=True)

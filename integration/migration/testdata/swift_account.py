"""Fills or changes the Swift account of ST_AUTH, or compares the account with the S3 endpoint of AWS_ENDPOINT_URL."""
import concurrent.futures
import datetime
import gzip
import http.client
import json
import os
import random
import sys
import time
from urllib.parse import quote, urlsplit

import boto3


def request(method, url, body=None, headers={}):
    u = urlsplit(url)
    connection = http.client.HTTPConnection(u.netloc, timeout=120)
    connection.request(method, u.path + "?" + u.query, body, headers)
    response = connection.getresponse()
    response.body = response.read()
    connection.close()
    return response


session = request("GET", os.environ["ST_AUTH"], None,
                  {"X-Auth-User": os.environ["ST_USER"], "X-Auth-Key": os.environ["ST_KEY"]}).headers
pool = concurrent.futures.ThreadPoolExecutor(4)


def swift(method, path, body=None, query="", **headers):
    headers = {name.replace("_", "-"): str(value).encode() for name, value in headers.items()}
    r = request(method, f"{session['X-Storage-Url']}/{quote(path)}?{query}", body,
                {"X-Auth-Token": session["X-Auth-Token"], **headers})
    assert method == "GET" or r.status < 300, (method, path, r.status, r.body)
    return r


def put(path, body=b"", query="", **headers):
    return swift("PUT", path, body, query, **headers).headers["X-Object-Version-Id"]


def static(path, *segments):
    put(path, json.dumps([s if isinstance(s, dict) else {"path": s} for s in segments]), "multipart-manifest=put")


def fill():
    for name in "photos", "Photos", "my_files", "x", "фото", "files_segments":
        put(name)
        put(name + "/name", name.encode())
    put("files", X_Container_Meta_Team="blue", X_Container_Meta_Quota_Count=500, X_Container_Meta_Temp_URL_Key="hush")
    for key in "dir/", "a", "a/b", "a//b", "a/../c", "sp ace+%2F?#&", "ünï", "deleted", "posted", "rewritten":
        put("files/" + key, key.encode(), X_Object_Meta_Color="blue", Content_Disposition="inline")
    put("files/empty")
    put("files/packed", gzip.compress(b"text"), Content_Encoding="gzip", Content_Type="text/x-log")
    for n, size in enumerate([3 << 20, 1 << 20, 5]):
        put(f"files_segments/s p/{n}", random.randbytes(size))
    put("files_segments/lost", b"lost")
    static("files/static", *(f"files_segments/s p/{n}" for n in range(3)))
    static("files/nested", "files/static", {"path": "files_segments/s p/0", "range": "5-9"}, {"data": "YWJj"})
    static("files/broken", "files_segments/s p/0", "files_segments/lost")
    swift("DELETE", "files_segments/lost")
    put("files/dynamic", X_Object_Manifest="files_segments/s%20p/")
    put("files/dynamic-empty", X_Object_Manifest="files_segments/none")
    put("files/link", X_Symlink_Target="files/rewritten")
    put("files/link-large", X_Symlink_Target="files/static")
    put("files/dangling", X_Symlink_Target="files/none")
    put("files/expires", b"later", X_Delete_After=30 * 86400)
    put("files/expired", b"now", X_Delete_After=3)

    for name, acl in {"public": ".r:*", "listed": ".r:*,.rlistings", "shared": "other:user",
                      "referred": ".r:.example.com,.r:-bad.example.com", "excepted": ".r:*,.r:-bad.example.com"}.items():
        put(name, X_Container_Read=acl, X_Container_Meta_Web_Index="name",
            X_Container_Meta_Access_Control_Allow_Origin="https://example.com")
        put(name + "/name", b"page")
    put("listed/link", X_Symlink_Target="listed/name")
    put("listed/dynamic", X_Object_Manifest="listed/name")
    put("excepted/link", X_Symlink_Target="listed/name")
    put("listed/private-link", X_Symlink_Target="files/a")
    put("listed/private-dynamic", X_Object_Manifest="files_segments/s%20p/")

    # The first page of 100 ends at a null version, and older versions of that key follow.
    put("paged")
    list(pool.map(lambda n: put(f"paged/{n:03}", str(n)), range(99)))
    put("paged", X_Versions_Enabled=True)
    for key in "m", "m", "z":
        put("paged/" + key, random.randbytes(9))
    put("paged", X_Versions_Enabled=False)
    put("paged/m", b"null")

    put("versioned")
    put("versioned/before", b"null")
    put("versioned", X_Versions_Enabled=True)
    for name, header in ("stack", "X_Versions_Location"), ("history", "X_History_Location"):
        put(name + "-archive")
        put(name, **{header: name + "-archive"})
    for name in "versioned", "stack", "history":
        for key in ["ké/y", "gone", "back"] * 3:
            put(f"{name}/{key}", random.randbytes(20))
        swift("DELETE", name + "/gone")
        swift("DELETE", name + "/back")
        put(name + "/back", b"back")
    static("versioned/static", "files_segments/s p/1", "files_segments/s p/2")
    put("versioned/link", X_Symlink_Target="files/a")
    first, _ = put("versioned/restored", b"1"), put("versioned/restored", b"2")
    put("versioned/restored", query="version-id=" + first)
    _, last = put("versioned/headless", b"1"), put("versioned/headless", b"2")
    swift("DELETE", "versioned/headless", query="version-id=" + last)
    while swift("GET", "files/expired").status != 404:
        time.sleep(0.1)


def change():
    swift("DELETE", "listed/private-link")
    swift("DELETE", "listed/private-dynamic")
    for path in "files/deleted", "files/broken", "files/dangling", "stack/back", "versioned/back":
        swift("DELETE", path)
    for path in ("files/rewritten", "files_segments/s p/3", "versioned/before", "versioned/restored", "history/ké/y",
                 "versioned/headless"):
        put(path, b"changed")
    swift("POST", "files/posted", X_Object_Meta_Shape="round")
    swift("POST", "files/expires", X_Delete_After=60 * 86400)
    swift("POST", "public", X_Container_Read="")
    swift("POST", "shared", X_Container_Read="")
    swift("POST", "files", X_Container_Meta_Temp_URL_Key="")


def listing(container, query=""):
    return json.loads(swift("GET", container, query="format=json&" + query).body)


def same(what, got, want):
    assert got == want, f"{what}: S3 has {str(got)[:400]}, Swift has {str(want)[:400]}"


def compare_object(s3, old, **name):
    new, h = s3.get_object(**name), old.headers
    same(name, new["Body"].read(), old.body)
    large = "X-Object-Manifest" in h or "X-Static-Large-Object" in h
    same(name, new["ETag"].strip('"'), h["Etag"].strip('"') + "-1" * large)
    same(name, new["Metadata"], {k[14:].lower(): v for k, v in h.items() if k.startswith("X-Object-Meta-")})
    for header in "Content-Type", "Content-Encoding", "Content-Disposition":
        same(name, new.get(header.replace("-", "")), h[header])
    same(name, "Expiration" in new, "X-Delete-At" in h)
    if "X-Delete-At" in h:
        day = datetime.datetime.fromtimestamp(int(h["X-Delete-At"]) + 86399, datetime.timezone.utc)
        assert day.strftime("%d %b %Y 00:00:00") in new["Expiration"], (name, new["Expiration"], day)


def compare_container(s3, container, bucket):
    def pages(operation, *members):
        return [e for p in s3.get_paginator(operation).paginate(Bucket=bucket) for m in members for e in p.get(m, [])]

    def compare_current(entry):
        key = entry["name"]
        if key.startswith(("broken", "private-")) or (old := swift("GET", f"{container}/{key}")).status == 404:
            return None
        compare_object(s3, old, Bucket=bucket, Key=key)
        if container == "files":
            same(key, current[key].isoformat()[:19], entry["last_modified"][:19])
        return key

    current = {e["Key"]: e["LastModified"] for e in pages("list_objects_v2", "Contents")}
    same(bucket, set(current), set(pool.map(compare_current, listing(container))) - {None})

    versions = []  # key, ID, and the response for the version
    if container in ("versioned", "paged"):
        versions = [(e["name"], e["version_id"], swift("GET", f"{container}/{e['name']}", query="version-id=" + e["version_id"]))
                    for e in listing(container, "versions") if e["version_id"] != "null"]
    elif container in ("stack", "history"):
        versions = [(*e["name"][3:].rsplit("/", 1), swift("GET", f"{container}-archive/{e['name']}"))
                    for e in listing(container + "-archive")]
        versions += [(key, (r := swift("GET", f"{container}/{key}")).headers["X-Timestamp"], r) for key in current]
    versions.sort(key=lambda v: (v[0], -float(v[1])))
    for member, marker in ("Versions", False), ("DeleteMarkers", True):
        want = [v for v in versions if ("x-deleted" in v[2].headers["Content-Type"]) == marker]
        got = [(e["Key"], e["VersionId"]) for e in pages("list_object_versions", member) if e["VersionId"] != "null"]
        same(bucket + " " + member, got, [v[:2] for v in want])
        for key, version, old in [] if marker else want:
            compare_object(s3, old, Bucket=bucket, Key=key, VersionId=version)

    for path in "", "/name":
        for referrer in None, "https://www.example.com/page", "http://bad.example.com/", "https://example.org/":
            headers = {"Referer": referrer} if referrer else {}
            same(f"anonymous access to {bucket}{path} from {referrer}",
                 request("GET", f"{os.environ['AWS_ENDPOINT_URL']}/{bucket}{path}", None, headers).status == 200,
                 request("GET", f"{session['X-Storage-Url']}/{quote(container)}{path}", None, headers).status == 200)


def compare():
    """Takes the new names of containers from the report on standard input."""
    s3 = boto3.client("s3")
    renamed = {f["Name"]: f["Reason"].split()[3].rstrip(",") for f in json.load(sys.stdin)["Findings"]
               if f["Reason"].startswith("has the name ")}
    buckets = {c["name"]: renamed.get(c["name"], c["name"]) for c in listing("")}
    same("buckets", sorted(b["Name"] for b in s3.list_buckets()["Buckets"]), sorted(buckets.values()))
    for container, bucket in buckets.items():
        compare_container(s3, container, bucket)
    same("tags", s3.get_bucket_tagging(Bucket="files")["TagSet"], [{"Key": "team", "Value": "blue"}])
    same("CORS", s3.get_bucket_cors(Bucket="public")["CORSRules"][0]["AllowedOrigins"], ["https://example.com"])
    same("website", s3.get_bucket_website(Bucket="public")["IndexDocument"], {"Suffix": "name"})
    same("versioning", s3.get_bucket_versioning(Bucket="paged")["Status"], "Suspended")


{"fill": fill, "change": change, "compare": compare}[sys.argv[1]]()

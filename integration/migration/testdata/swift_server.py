"""Runs Debian's Swift with one replica in the current directory, until standard input ends.

Arguments: free ports for the proxy, memcached, and the servers of accounts, containers and objects.
"""
import getpass
import os
import signal
import subprocess
import sys

from swift.common import ring, utils, wsgi

proxy, memcached, *ports = sys.argv[1:]
here, user = os.getcwd(), getpass.getuser()
os.makedirs("devices/disk")
with open("swift.conf", "w") as f:
    f.write("[swift-hash]\nswift_hash_path_suffix = test\n")
utils.set_swift_dir(here)
filters = "catch_errors gatekeeper memcache listing_formats tempauth copy slo dlo versioned_writes symlink".split()
options = {"tempauth": "user_test_tester = testing .admin",
           "memcache": f"memcache_servers = 127.0.0.1:{memcached}",
           "versioned_writes": "allow_versioned_writes = true\nallow_object_versioning = true"}
children = [subprocess.Popen(["memcached", "-u", user, "-l", "127.0.0.1", "-p", memcached]).pid]
for kind, port in zip(["account", "container", "object", "proxy"], ports + [proxy]):
    pipeline = filters if kind == "proxy" else []
    if kind != "proxy":
        builder = ring.RingBuilder(2, 1, 1)
        builder.add_dev(dict(region=1, zone=1, ip="127.0.0.1", port=int(port), device="disk", weight=1))
        builder.rebalance()
        builder.get_ring().save(kind + ".ring.gz")
    with open(kind + ".conf", "w") as f:
        f.write(f"""[DEFAULT]
bind_ip = 127.0.0.1
bind_port = {port}
workers = 0
user = {user}
swift_dir = {here}
devices = {here}/devices
mount_check = false
log_level = ERROR
conn_timeout = 60
node_timeout = 60
container_update_timeout = 60
connect_timeout = 60
pool_timeout = 60
io_timeout = 60
[pipeline:main]
pipeline = {" ".join(pipeline)} {kind}-server
[app:{kind}-server]
use = egg:swift#{kind}
account_autocreate = true
""")
        for name in pipeline:
            f.write(f"[filter:{name}]\nuse = egg:swift#{name}\n{options.get(name, '')}\n")
    children.append(os.fork())
    if children[-1] == 0:
        sys.exit(wsgi.run_wsgi(f"{here}/{kind}.conf", kind + "-server", verbose=True))
sys.stdin.read()
for pid in children:
    os.kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)

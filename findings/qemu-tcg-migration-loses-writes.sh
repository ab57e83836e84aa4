#!/bin/sh
# A live migration without KVM reports "completed", but the target lacks what the guest wrote last.
#
# Expected: when both machines stand still afterwards, their memory is equal.
# Actual: a counter that the guest raises all the time is behind on the target. It is equal if the guest is paused first.
#   QEMU clears its record of written pages, but lets the emulated processor go on writing to them without a new record.
# Versions: QEMU 7.2 of Debian 12 (seen with 1:7.2+dfsg-7+deb12u18).
# Source: qemu-devel, March 2024, "physmem: Fix migration dirty bitmap coherency with TCG memory access", for QEMU 9.0.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
apt-get download -qq 'qemu-system-x86=1:7.2+*' 'qemu-system-common=1:7.2+*' 2> log || { cat log; exit 1; }
for package in *.deb; do dpkg -x "$package" .; done
export QEMU_MODULE_DIR="$dir/usr/lib/x86_64-linux-gnu/qemu"

cat > main.py <<'PY'
import json, socket, subprocess, sys, time

# A boot sector that counts in each of the 64 pages from 0x10000 on:
# cli; again: mov ax, 0x1000; next: mov ds, ax; inc dword [0]; add ax, 0x100; cmp ax, 0x5000; jne next; jmp again
open("disk", "wb").write(bytes.fromhex("fa b80010 8ed8 66ff060000 050001 3d0050 75f1 ebec").ljust(510, b"\0") + b"\x55\xaa")


class Machine:
    def __init__(self, *more):
        ours, theirs = socket.socketpair()
        self.process = subprocess.Popen(
            ["usr/bin/qemu-system-x86_64", "-L", "/usr/share/seabios", "-L", "/usr/share/qemu", "-accel", "tcg", "-m", "32", "-nodefaults",
             "-display", "none", "-drive", "file=disk,format=raw,snapshot=on", "-chardev", f"socket,id=m,fd={theirs.fileno()}",
             "-mon", "m,mode=control", *more], pass_fds=[theirs.fileno()])
        theirs.close()
        self.monitor = ours.makefile("rw")
        self.ask("qmp_capabilities")

    def ask(self, command, arguments={}):
        print(json.dumps({"execute": command, "arguments": arguments}), file=self.monitor, flush=True)
        return next(a for a in map(json.loads, self.monitor) if "return" in a or "error" in a)["return"]

    def counter(self):
        return int(self.ask("human-monitor-command", {"command-line": "xp /1wx 0x10000"}).split()[-1], 16)


def wait(done):
    for _ in range(600):
        if done():
            return
        time.sleep(0.05)
    sys.exit("nothing has happened for 30 s")


def lost(paused):
    source, target = Machine(), Machine("-S", "-incoming", "unix:socket")
    try:
        wait(lambda: source.counter() > 0)
        if paused:
            source.ask("stop")
        source.ask("migrate-set-parameters", {"max-bandwidth": 1 << 20, "downtime-limit": 50})  # so that it takes several rounds
        source.ask("migrate", {"uri": "unix:socket"})
        wait(lambda: source.ask("query-migrate")["status"] == "completed" and target.ask("query-status")["status"] != "inmigrate")
        print("paused" if paused else "live", "- source:", source.counter(), "target:", target.counter())
        return source.counter() != target.counter()
    finally:
        for m in source, target:
            m.process.kill()
            m.process.wait()


if not any([lost(False) for _ in range(3)]) or lost(True):
    sys.exit("This has changed.")
PY
python3 main.py

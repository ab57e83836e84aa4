#!/bin/sh
# On go-fuse's loopback file system, a file can be missing while another of its hard links is removed.
#
# Expected: a name that nobody removes can always be opened, as in the directory behind the mount.
# Actual: open returns ENOENT now and then. Pebble links and unlinks like this when it ingests a table, and then reports
# a corrupt store.
# Version: go-fuse v2.12.1. Needs root and two processors. Output seen:
#   backing: <nil>
#   mount: no such file or directory
set -eu
dir=$(mktemp -d)
trap 'umount -l "$dir/mount" 2>/dev/null || true; rm -rf "$dir"' EXIT
cd "$dir"
mkdir backing mount
touch backing/kept

cat > main.go <<'GO'
package main

import (
	"fmt"
	"os"
	"sync/atomic"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func openDuringUnlinks(dir string) (failure error) {
	var done atomic.Bool
	go func() {
		for range 20000 {
			must(os.Link(dir+"/kept", dir+"/other"))
			must(os.Remove(dir + "/other"))
		}
		done.Store(true)
	}()
	for !done.Load() {
		if fd, err := syscall.Open(dir+"/kept", syscall.O_RDONLY, 0); err != nil {
			failure = err
		} else {
			must(syscall.Close(fd))
		}
	}
	return failure
}

func main() {
	root, err := fs.NewLoopbackRoot(os.Args[1])
	must(err)
	server, err := fs.Mount("mount", root, &fs.Options{MountOptions: fuse.MountOptions{DirectMountStrict: true}})
	must(err)
	fmt.Println("backing:", openDuringUnlinks("backing"))
	fmt.Println("mount:", openDuringUnlinks("mount"))
	must(server.Unmount())
}
GO
{ go mod init finding && go get github.com/hanwen/go-fuse/v2@v2.12.1 && go build -mod=mod -o finding .; } 2> log || { cat log; exit 1; }
./finding "$dir/backing" | tee out
grep -qx 'backing: <nil>' out && grep -qx 'mount: no such file or directory' out || { echo "This has changed."; exit 1; }

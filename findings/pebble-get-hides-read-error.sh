#!/bin/sh
# With value separation, Pebble's DB.Get reports success and an empty value when the disk fails to read that value.
#
# Expected: Get returns the I/O error, as it does for a value in a table.
# Actual: Get returns an empty value and a nil error. Only Close of the returned closer has the error, which callers
# rarely check, and by then they have used the value. The stored data is intact: the next Get returns it.
# Version: cockroachdb/pebble v2.1.7. Source: getInternal in its db.go.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// try reads a value while reads of the files with the suffix fail, and again afterwards.
func try(suffix string) {
	var failing atomic.Bool
	o := &pebble.Options{FormatMajorVersion: pebble.FormatValueSeparation, CacheSize: 1}
	o.FS = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if failing.Load() && op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, suffix) {
			return syscall.EIO
		}
		return nil
	}))
	o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{Enabled: suffix == ".blob", MinimumSize: 1024, MaxBlobReferenceDepth: 10}
	}
	db, err := pebble.Open("db", o)
	must(err)
	must(db.Set([]byte("key"), make([]byte, 4096), pebble.Sync))
	must(db.Flush())
	for _, fail := range []bool{false, true, false} {
		failing.Store(fail)
		value, closer, err := db.Get([]byte("key"))
		fmt.Printf("%s, disk fails: %v, bytes: %d, error: %v", suffix, fail, len(value), err != nil)
		if err == nil {
			fmt.Printf(", error of Close: %v", closer.Close() != nil)
		}
		fmt.Println()
	}
}

func main() {
	try(".sst")
	try(".blob")
}
GO
go mod init finding 2>/dev/null
go get github.com/cockroachdb/pebble/v2@v2.1.7 2>/dev/null
go mod tidy 2>/dev/null
go run . | tee seen

diff - seen <<'END'
.sst, disk fails: false, bytes: 4096, error: false, error of Close: false
.sst, disk fails: true, bytes: 0, error: true
.sst, disk fails: false, bytes: 4096, error: false, error of Close: false
.blob, disk fails: false, bytes: 4096, error: false, error of Close: false
.blob, disk fails: true, bytes: 0, error: false, error of Close: true
.blob, disk fails: false, bytes: 4096, error: false, error of Close: false
END

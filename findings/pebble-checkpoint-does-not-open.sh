#!/bin/sh
# A checkpoint of a Pebble store that is being written can succeed and then not open.
#
# Expected: a checkpoint that returned no error is a store, with at least the writes before it.
# Actual: the log in use is copied to the end of its file. A reused file ends with old bytes. If writes overtake the copy, new
# records follow those, and Open returns an error for a corrupt log. A young store reuses no file, so small tests pass.
# Here the copy is only delayed, as by a slow disk.
# Version: pebble v2.1.7. Source: github.com/cockroachdb/pebble/issues/5142, which is closed; this version still does it.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	reads := 0
	slow := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileRead && strings.HasSuffix(op.Path, ".log") {
			if reads++; reads%12 == 0 {
				time.Sleep(100 * time.Millisecond)
			}
		}
		return nil
	}))
	db, err := pebble.Open("db", &pebble.Options{FS: slow, FormatMajorVersion: pebble.FormatNewest, MemTableSize: 1 << 20})
	must(err)
	go func() {
		for range time.Tick(2 * time.Millisecond) {
			must(db.Set([]byte("key"), []byte(strings.Repeat("v", 10_000)), pebble.Sync))
		}
	}()
	for n := range 100 {
		time.Sleep(100 * time.Millisecond)
		name := fmt.Sprint("copy", n)
		must(db.Checkpoint(name, pebble.WithFlushedWAL()))
		copied, err := pebble.Open(name, &pebble.Options{})
		if err != nil {
			fmt.Printf("checkpoint %d was made without an error and does not open: %v\n", n, err)
			return
		}
		must(copied.Close())
	}
}
GO
{ go mod init finding && go get github.com/cockroachdb/pebble/v2@v2.1.7 && go build -mod=mod -o finding .; } 2> log || { cat log; exit 1; }
./finding 2> log | tee out
grep -q "does not open: .*replaying WAL" out || { echo "This has changed."; exit 1; }

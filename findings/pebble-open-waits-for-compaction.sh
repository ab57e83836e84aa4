#!/bin/sh
# After one small write, opening a Pebble store can take as long as a whole compaction.
#
# Expected: Open replays the log and returns. Its time depends on the log; compactions run in the background.
# Actual: the replay ends with a flush, the flush sets off a compaction, and Open waits for its end before it looks for
# obsolete files. So two keys in the log can make Open rewrite 20 MB, after a clean Close too.
# Version: pebble v2.1.7. Source: scanObsoleteFiles in obsolete_files.go, which Open calls.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"crypto/rand"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	options := &pebble.Options{FS: vfs.NewMem()}
	db, err := pebble.Open("db", options)
	must(err)
	value := make([]byte, 1000)
	for i := range 20_000 {
		rand.Read(value)
		must(db.Set(fmt.Appendf(nil, "m%08d", i), value, pebble.NoSync))
	}
	must(db.Flush())
	for range 6 {
		must(db.Set([]byte("a"), nil, pebble.Sync))
		must(db.Set([]byte("z"), nil, pebble.Sync))
		must(db.Close())
		began := time.Now()
		db, err = pebble.Open("db", options)
		must(err)
		fmt.Printf("Open took %v and compacted %d MB\n", time.Since(began), db.Metrics().Total().TableBytesCompacted/1e6)
	}
	must(db.Close())
}
GO
{ go mod init finding && go get github.com/cockroachdb/pebble/v2@v2.1.7 && go build -o finding .; } 2> log || { cat log; exit 1; }
./finding 2> log | tee out
grep -q "compacted [12][0-9] MB" out && grep -q "compacted 0 MB" out || { echo "This has changed."; exit 1; }

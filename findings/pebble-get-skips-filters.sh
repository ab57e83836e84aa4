#!/bin/sh
# DB.Get of Pebble reads a block of rows for an absent key, although every level has a Bloom filter.
#
# Expected: with a FilterPolicy on all levels, a Get of an absent key is decided by the filters.
# Actual: the filters of the last level are written, but Get never reads them. That level has most of the data. A store that
# checks whether a new id is taken reads a block for each id. A small test does not show it: its tables are in level 0.
# An iterator with UseL6Filters and SeekPrefixGE does use them. Get has no such option.
# Version: pebble v2.1.7. The comment of FilterPolicy promises fewer reads for Get; that of UseL6Filters is about iterators.
# Source: newPointIter in file_cache.go of github.com/cockroachdb/pebble.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func key(i int) []byte { return fmt.Appendf(nil, "%08d", i) }

func main() {
	o := &pebble.Options{FS: vfs.NewMem()}
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	db, err := pebble.Open("db", o)
	must(err)
	for i := 0; i <= 2000; i += 2 {
		must(db.Set(key(i), make([]byte, 100), pebble.NoSync))
	}
	// ask looks up 1,000 keys between those that exist.
	ask := func(name string, find func([]byte)) {
		before := db.Metrics().Filter.Hits
		for i := 1; i < 2000; i += 2 {
			find(key(i))
		}
		fmt.Printf("%s: filters reject %d of 1000\n", name, db.Metrics().Filter.Hits-before)
	}
	get := func(k []byte) {
		if _, _, err := db.Get(k); err != pebble.ErrNotFound {
			panic(err)
		}
	}
	must(db.Flush())
	ask("Get, level 0", get)
	must(db.Compact(context.Background(), key(0), key(9999), false))
	ask("Get, level 6", get)
	ask("iterator, level 6", func(k []byte) {
		it, err := db.NewIter(&pebble.IterOptions{UseL6Filters: true})
		must(err)
		it.SeekPrefixGE(k)
		must(it.Close())
	})
	must(db.Close())
}
GO
{ go mod init finding && go get github.com/cockroachdb/pebble/v2@v2.1.7 && go mod tidy && go build -o finding .; } 2> log || { cat log; exit 1; }
./finding 2> log | tee out
grep -q "Get, level 0: filters reject 9.. " out && grep -q "Get, level 6: filters reject 0 " out &&
	grep -q "iterator, level 6: filters reject 9.. " out || { echo "This has changed."; exit 1; }

#!/bin/sh
# Pebble v2.1.7: Write of a vfs.File may change the bytes that it is given.
#
# Expected: vfs.File has the method of io.Writer, so io.MultiWriter gives two files the same content.
# Happens: in a normal build it does. With -race, the file system in memory inverts the caller's bytes after it has stored
# them, and the second file gets those. A wrapper that mirrors writes, or hashes them afterwards, is wrong without an error.
# Source: the comment on File.Write in vfs/vfs.go allows it; memFile.Write in vfs/mem_fs.go does it.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
cat >main.go <<'GO'
package main

import (
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func main() {
	fs := vfs.NewMem()
	a, b := must(fs.Create("a", vfs.WriteCategoryUnspecified)), must(fs.Create("b", vfs.WriteCategoryUnspecified))
	must(io.MultiWriter(a, b).Write([]byte{1, 2, 3}))
	fmt.Printf("a=%x b=%x\n", must(io.ReadAll(must(fs.Open("a")))), must(io.ReadAll(must(fs.Open("b")))))
}
GO
go mod init finding 2>/dev/null
go get github.com/cockroachdb/pebble/v2/vfs@v2.1.7 2>/dev/null
normal=$(go run .)
race=$(go run -race .)
printf 'normal build: %s\nwith -race:   %s\n' "$normal" "$race"
[ "$normal" = "a=010203 b=010203" ] && [ "$race" = "a=010203 b=fefdfc" ]

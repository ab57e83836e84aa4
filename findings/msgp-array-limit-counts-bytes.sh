#!/bin/sh
# With "//msgp:limit arrays:N", a []byte of more than N bytes is written without an error and cannot be read again.
#
# Expected: the limit counts the elements of MessagePack's arrays. A []byte is a "bin", like a string is a "str".
# Actual: reading fails with "msgp: configured reader limit exceeded". A string of the same size is read. A stored record
#   is so lost at the moment at which it is written.
# Versions: github.com/tinylib/msgp 1.6.5.
# Source: the code that its generator makes for a field of the type []byte.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import "fmt"

//msgp:limit arrays:100

type Record struct {
	Text string
	Data []byte
}

func main() {
	large := make([]byte, 101)
	for _, r := range []Record{{Text: string(large)}, {Data: large}} {
		stored, written := r.MarshalMsg(nil)
		_, read := new(Record).UnmarshalMsg(stored)
		fmt.Printf("text %d, data %d: written %v, read %v\n", len(r.Text), len(r.Data), written, read)
	}
}
GO
go mod init finding 2> log
go get -tool github.com/tinylib/msgp@v1.6.5 2> log || { cat log; exit 1; }
go tool msgp -file main.go -tests=false -io=false > log
go run . | tee said
grep -q "text 101, data 0: written <nil>, read <nil>" said &&
	grep -q "text 0, data 101: written <nil>, read msgp: configured reader limit exceeded" said ||
	{ echo "This has changed."; exit 1; }

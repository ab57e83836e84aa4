#!/bin/sh
# With google/nftables, the times of one "ct timeout" object become the defaults of all later objects of the process.
#
# Expected: an object that sets only the time of the state "close" keeps 432000 seconds for established connections.
# Actual: it gets the 60 seconds of an earlier object in another table, and the kernel then forgets idle connections.
# Without an earlier object it gets 43200, the default of the library, which is a tenth of that of the kernel.
# Output seen: "alone, established: 43200" and "second object, established: 60".
# Versions: github.com/google/nftables 0.3.0.
# Source: CtTimeout in its expr/ct.go writes each policy into the package's map of defaults.
# Needs root, for a network namespace.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"fmt"
	"log"
	"syscall"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

func established(table string, policy expr.CtStatePolicyTimeout) uint32 {
	c := new(nftables.Conn)
	object := c.AddObj(&nftables.NamedObj{
		Table: c.AddTable(&nftables.Table{Name: table, Family: nftables.TableFamilyIPv4}),
		Name:  "times", Type: nftables.ObjTypeCtTimeout,
		Obj: &expr.CtTimeout{L3Proto: syscall.AF_INET, L4Proto: syscall.IPPROTO_TCP, Policy: policy},
	})
	if err := c.Flush(); err != nil {
		log.Fatal(err)
	}
	stored, err := c.GetObject(object)
	if err != nil {
		log.Fatal(err)
	}
	return stored.(*nftables.NamedObj).Obj.(*expr.CtTimeout).Policy[expr.CtStateTCPESTABLISHED]
}

func main() {
	fmt.Println("alone, established:", established("alone", expr.CtStatePolicyTimeout{expr.CtStateTCPCLOSE: 5}))
	established("first", expr.CtStatePolicyTimeout{expr.CtStateTCPESTABLISHED: 60})
	fmt.Println("second object, established:", established("second", expr.CtStatePolicyTimeout{expr.CtStateTCPCLOSE: 5}))
}
GO
go mod init finding 2> log
go get github.com/google/nftables@v0.3.0 2> log || { cat log; exit 1; }
go build -mod=mod -o program .
unshare --net ./program | tee said
grep -q "alone, established: 43200$" said && grep -q "second object, established: 60$" said || { echo "This has changed."; exit 1; }

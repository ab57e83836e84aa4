#!/bin/sh
# DomainScreenshot of go-libvirt returns an error although the picture has arrived whole.
#
# Expected: the MIME type and no error.
# Actual: "xdr:DecodeUint: EOF while decoding 4 bytes". The empty packet that ends the stream is decoded as the response.
# Versions: github.com/digitalocean/go-libvirt of 13 October 2026, with libvirt 9.0.
# Source: requestStream in its rpc.go.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"bytes"
	"fmt"
	"image/png"
	"log"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"
)

func main() {
	l := libvirt.NewWithDialer(dialers.NewLocal())
	if err := l.ConnectToURI(libvirt.TestDefault); err != nil {
		log.Fatal(err)
	}
	dom, err := l.DomainLookupByName("test")
	if err != nil {
		log.Fatal(err)
	}
	var picture bytes.Buffer
	_, err = l.DomainScreenshot(dom, &picture, 0, 0)
	_, broken := png.Decode(&picture)
	fmt.Println("whole:", broken == nil, "error:", err)
}
GO
go mod init finding 2> log
go get github.com/digitalocean/go-libvirt@v0.0.0-20261013170128-efbbdf578ac8 2> log || { cat log; exit 1; }
go run . | tee said
grep -q "whole: true error: xdr" said || { echo "This has changed."; exit 1; }

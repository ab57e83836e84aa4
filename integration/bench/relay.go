package main

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
)

// The relay is a baseline server that does only what a large GET needs with a 2+1 erasure code and TLS between the
// nodes: it reads a file and computes its CRC, passes half of the file through TLS, and writes both halves to the
// client. It is a single process, checks no signature, has no index, and never decodes parity. Sizes must be multiples
// of twice relayStep.

const relayFlag, relayStep = "serve-relay", 256 * kib

// serveRelay prints its address and serves until the process is killed.
func serveRelay(dir string) error {
	// httptest is used only for its certificate and its loopback listeners.
	certified := httptest.NewTLSServer(nil)
	server := &tls.Config{Certificates: certified.TLS.Certificates, DynamicRecordSizingDisabled: true}
	client := certified.Client().Transport.(*http.Transport).TLSClientConfig
	client.ServerName = "example.com"
	front, back := httptest.NewUnstartedServer(nil).Listener, httptest.NewUnstartedServer(nil).Listener
	fmt.Println(front.Addr())
	for {
		conn, err := front.Accept()
		if err != nil {
			return err
		}
		near, err := net.Dial("tcp", back.Addr().String())
		if err != nil {
			return err
		}
		far, err := back.Accept()
		if err != nil {
			return err
		}
		// After an error the client finds its connection closed.
		go func() { _, _ = sendOddSteps(newBatched(far), server), far.Close() }()
		go func() { _, _, _ = relay(dir, conn, tls.Client(newBatched(near), client)), conn.Close(), near.Close() }()
	}
}

// batched moves many TLS records with each system call.
type batched struct {
	net.Conn
	in  *bufio.Reader
	out *bufio.Writer
}

func newBatched(c net.Conn) batched {
	return batched{c, bufio.NewReaderSize(c, relayStep), bufio.NewWriterSize(c, relayStep)}
}

func (b batched) Write(p []byte) (int, error) { return b.out.Write(p) }

func (b batched) Read(p []byte) (int, error) {
	if err := b.out.Flush(); err != nil {
		return 0, err
	}
	return b.in.Read(p)
}

// everyOtherStep reads every second relayStep-sized chunk of a file into buf, beginning at off, and calls send after
// each.
func everyOtherStep(name string, off int64, buf []byte, send func() error) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	for ; err == nil; off += 2 * relayStep {
		if _, err = f.ReadAt(buf, off); err == io.EOF {
			return nil
		} else if err == nil {
			// Only the cost of the checksum matters, not its result.
			crc32.Checksum(buf, crc32.MakeTable(crc32.Castagnoli))
			err = send()
		}
	}
	return err
}

// sendOddSteps simulates the remote node, which serves a file's odd-numbered chunks. Each request is a line with a file
// name.
func sendOddSteps(raw net.Conn, config *tls.Config) (err error) {
	conn, buf := tls.Server(raw, config), make([]byte, relayStep)
	for names := bufio.NewScanner(conn); err == nil && names.Scan(); {
		err = everyOtherStep(names.Text(), relayStep, buf, func() error { _, err := conn.Write(buf); return err })
	}
	return err
}

// relay serves the requests of a client.
func relay(dir string, client, other net.Conn) error {
	const header = "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n"
	requests, buf := bufio.NewReader(client), make([]byte, 2*relayStep)
	for {
		r, err := http.ReadRequest(requests)
		if err != nil {
			return err
		}
		name := filepath.Join(dir, "relay-"+path.Base(r.URL.Path))
		if r.Method == http.MethodPut {
			body, err := io.ReadAll(r.Body)
			if err := errors.Join(err, os.WriteFile(name, body, 0o600)); err != nil {
				return err
			}
			fmt.Fprintf(client, header, 0)
			continue
		}
		info, err := os.Stat(name)
		if err != nil {
			return err
		}
		fmt.Fprintf(client, header, info.Size())
		fmt.Fprintln(other, name)
		if err := everyOtherStep(name, 0, buf[:relayStep], func() error {
			_, err := io.ReadFull(other, buf[relayStep:])
			if err == nil {
				_, err = client.Write(buf)
			}
			return err
		}); err != nil {
			return err
		}
	}
}

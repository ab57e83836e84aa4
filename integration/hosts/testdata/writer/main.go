// Writer is the verifying writer of volume_faults_test.go. It runs in a guest, as "writer format|scan|run DEVICE".
//
// The device has a constant part, and a ring of blocks in which write number n replaces block n%blocks. After each
// flush, "run" sends the test a datagram "BOOT FOUND FLUSHED": a random ID, the number of consecutive writes that it
// found at its start, and the number that is now flushed. It never waits for the test, so it keeps writing on a host
// that should have been fenced. On wrong data it sends a message instead.
package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"syscall"
	"time"
)

const (
	sector, block = 512, 4096
	blocks        = 8192
	constant      = 12 << 20
	size          = constant + blocks*block
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func report(format string, args ...any) {
	socket := must(syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, 0))
	defer syscall.Close(socket)
	test := &syscall.SockaddrInet4{Addr: [4]byte{10, 99, 0, 1}, Port: 7000}
	_ = syscall.Sendto(socket, fmt.Appendf(nil, format, args...), syscall.MSG_DONTWAIT, test) // later ones supersede it
}

func fail(format string, args ...any) {
	for ; ; time.Sleep(time.Second) {
		report(format, args...)
	}
}

// aligned returns memory for direct I/O.
func aligned(n int) []byte {
	return must(syscall.Mmap(-1, 0, n, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE))
}

func constantPart() []byte {
	data := aligned(constant)
	for at := 0; at < constant; at += block {
		copy(data[at:], fmt.Sprintf("constant block %d.", at/block))
	}
	return data
}

// scan returns the ring, and the number of the first write that it lacks. Only sectors are atomic.
func scan(device *os.File) (ring []byte, found uint64) {
	data := aligned(size)
	must(device.ReadAt(data, 0))
	if !bytes.Equal(data[:constant], constantPart()) {
		fail("the constant part has changed")
	}
	ring, found = data[constant:], math.MaxUint64
	for at := 0; at < len(ring); at += sector {
		s, slot := ring[at:at+sector], uint64(at/block)
		next := max(slot, binary.BigEndian.Uint64(s))
		if next%blocks != slot || !bytes.Equal(s[16:], s[:sector-16]) {
			fail("block %d is corrupt: %x", slot, s[:32])
		}
		found = min(found, next)
	}
	return ring, found
}

func run(device *os.File) {
	ring, found := scan(device)
	boot, old := rand.Uint64(), aligned(block)
	for n := found; ; time.Sleep(100 * time.Millisecond) {
		// Blocks just ahead and just behind are where a former writer would write.
		for _, slot := range []uint64{n % blocks, (n - 1 - rand.Uint64N(1024)) % blocks} {
			must(device.ReadAt(old, int64(constant+slot*block)))
			if want := ring[slot*block:][:block]; !bytes.Equal(old, want) {
				fail("before write %d, block %d reads as %x, want %x", n, slot, old[:16], want[:16])
			}
		}
		for range 1 + rand.N(4) {
			at := n % blocks * block
			// The stamp is the number of the block's next write, so that it is never zero.
			stamp := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, n+blocks), boot)
			copy(ring[at:], bytes.Repeat(stamp, block/len(stamp)))
			must(device.WriteAt(ring[at:at+block], int64(constant+at)))
			n++
		}
		must(0, device.Sync())
		report("%d %d %d", boot, found, n)
	}
}

func main() {
	defer func() {
		if err := recover(); err != nil {
			fail("the guest got an error: %v", err)
		}
	}()
	for syscall.Access(os.Args[2], 0) != nil {
		time.Sleep(200 * time.Millisecond)
	}
	device := must(os.OpenFile(os.Args[2], os.O_RDWR|syscall.O_DIRECT, 0))
	switch os.Args[1] {
	case "format":
		must(device.WriteAt(constantPart(), 0))
		must(0, device.Sync())
	case "scan":
		_, found := scan(device)
		fmt.Println(found)
	case "run":
		run(device)
	}
}

// Command greedy runs in a guest and floods the DNS resolver, the metadata service and DHCP for a given duration. Its
// arguments are the DHCP server's address and the duration.
package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	resolver = "169.254.169.253:53"
	metadata = "169.254.169.254:80"
)

func main() {
	length, err := time.ParseDuration(os.Args[2])
	if err != nil {
		panic(err)
	}
	end := time.Now().Add(length)
	var work sync.WaitGroup
	var opened, refused atomic.Int64
	for _, to := range []string{resolver, metadata} {
		for range 300 {
			work.Go(func() {
				for ; time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
					if hold(to, end) {
						opened.Add(1)
					} else {
						refused.Add(1)
					}
				}
			})
		}
	}
	// A DNS query that must be forwarded upstream, and a DHCPDISCOVER.
	query := []byte("\x00\x01\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x04host\x07example\x00\x00\x01\x00\x01")
	discover := make([]byte, 300)
	copy(discover, "\x01\x01\x06\x00")
	copy(discover[236:], "\x63\x82\x53\x63\x35\x01\x01\xff")
	for to, packet := range map[string][]byte{resolver: query, os.Args[1] + ":67": discover} {
		work.Go(func() { flood(to, packet, end) })
	}
	work.Wait()
	fmt.Println(opened.Load(), refused.Load())
}

// hold keeps an idle connection open until end, and reports whether the server accepted it.
func hold(to string, end time.Time) bool {
	c, err := net.DialTimeout("tcp", to, time.Second)
	if err != nil {
		return false
	}
	defer c.Close()
	_ = c.SetReadDeadline(end)
	_, err = c.Read(make([]byte, 1))
	return !errors.Is(err, syscall.ECONNRESET)
}

func flood(to string, packet []byte, end time.Time) {
	c, err := net.Dial("udp", to)
	if err != nil {
		panic(err)
	}
	defer c.Close()
	for time.Now().Before(end) {
		for range 100 {
			_, _ = c.Write(packet)
		}
		time.Sleep(time.Millisecond) // the guest and its host share processors
	}
}

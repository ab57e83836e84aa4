package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"
)

// delayPackets gives all traffic to a local address a round-trip time, until the process exits. It changes the routing
// rules, so it refuses to run outside a network namespace that has only the loopback interface.
//
// The packets are routed into a TUN device, and written back after half the round-trip time. Unlike netem, that needs
// no kernel module, and unlike a proxy, it works for any server and keeps TCP's own behavior.
func delayPackets(address string, roundTrip time.Duration) error {
	const device, mtu, packetsInFlight = "delay", 65000, 1 << 14
	if links, err := exec.Command("ip", "-o", "link", "show", "up").Output(); err != nil {
		return fmt.Errorf("list the network interfaces: %w", err)
	} else if bytes.Count(links, []byte("\n")) != 1 {
		return fmt.Errorf("-delay needs a network namespace of its own, but this one has the interfaces\n%s", links)
	}
	tun, err := openTUN(device)
	if err != nil {
		return err
	}
	type packet struct {
		data []byte
		due  time.Time
	}
	line := make(chan packet, packetsInFlight)
	go func() {
		defer close(line)
		for buffer := make([]byte, mtu); ; {
			n, err := tun.Read(buffer)
			if err != nil {
				fmt.Fprintln(os.Stderr, "bench: read a packet to delay:", err)
				return
			}
			line <- packet{bytes.Clone(buffer[:n]), time.Now().Add(roundTrip / 2)}
		}
	}()
	go func() {
		for p := range line {
			time.Sleep(time.Until(p.due))
			_, _ = tun.Write(p.data) // TCP repeats a lost packet
		}
	}()
	// "iif lo" matches what local programs send. A packet that returns from the device reaches the table "local".
	out, err := exec.Command("sh", "-ec", `
		echo 1 >/proc/sys/net/ipv4/conf/$0/accept_local
		for name in all $0; do echo 0 >/proc/sys/net/ipv4/conf/$name/rp_filter; done
		ip link set $0 mtu $2 txqueuelen 10000 up
		ip route add $1 dev $0 src $1 table 100
		ip rule add priority 10 iif lo to $1 lookup 100
		ip rule add priority 20 lookup local
		ip rule delete priority 0`, device, address, fmt.Sprint(mtu)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("route packets through the delay: %w: %s", err, out)
	}
	return nil
}

// openTUN creates a TUN device, whose packets have no extra header.
func openTUN(name string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	tun := os.NewFile(uintptr(fd), name)
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create a TUN device: %w", err), tun.Close())
	}
	return tun, nil
}

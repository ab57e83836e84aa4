package testutil

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
)

// FreePort returns a free TCP port on the loopback address. It is below Linux's range of ephemeral ports. While a
// server is down between a kill and its restart, a client could get an ephemeral port as its local port. Then the
// restart would fail.
func FreePort() (int, error) {
	const low, high = 11000, 32000
	for range 100 {
		port := low + rand.IntN(high-low)
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			continue
		}
		return port, l.Close()
	}
	return 0, errors.New("no free port found")
}

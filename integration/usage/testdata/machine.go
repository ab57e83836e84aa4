package cluster

import (
	"encoding/binary"
	"os"
	"time"
)

// steppedMachine has clocks that are frozen at the Unix time stored in the file named by TEST_TIME. Only logic based on
// the time of day uses them, so elections and leases run in real time. The test builds this file into the server.
type steppedMachine struct{}

func (steppedMachine) Clocks() (time.Time, time.Duration) {
	data, err := os.ReadFile(os.Getenv("TEST_TIME"))
	if err != nil {
		panic(err)
	}
	now := time.Unix(int64(binary.BigEndian.Uint64(data)), 0)
	return now, time.Duration(now.UnixNano())
}

func (m steppedMachine) Boot() (string, time.Duration) {
	_, since := m.Clocks()
	return "boot", since
}

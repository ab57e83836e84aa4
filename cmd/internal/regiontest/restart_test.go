package regiontest

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor/fence"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

// measureRestarts kills the control node several times.
func (m *measurement) measureRestarts() {
	before := m.leases(0)
	m.report("leases that have run out before kill -9", float64(before.Lapses))
	names := [...]string{"of bare handshakes", "until all leases are renewed", "until the API serves",
		"until all hosts follow again"}
	var seconds [len(names)][]float64
	for range *rounds {
		// Real hosts would not take the control node's cores for their garbage and their measurements.
		m.liveKiB()
		m.avoidMeasurements(40 * time.Second)
		bare := m.handshakes()
		renewed, serves, follow := m.restart()
		for n, d := range []time.Duration{bare, renewed, serves, follow} {
			seconds[n] = append(seconds[n], d.Seconds())
			m.say("... %.1f seconds %s", d.Seconds(), names[n])
		}
	}
	for n, name := range names {
		m.report("after kill -9: seconds "+name, median(seconds[n]))
		m.report("after kill -9: most seconds "+name, slices.Max(seconds[n]))
	}
	m.verify("after kill -9: checker, seconds")
	m.report("after kill -9: MiB of peak RSS", mebibytes(status(m.front.PID()), "VmHWM"))
	after, lost := m.leases(0), m.lostHosts()
	m.report("after kill -9: leases that have run out", float64(after.Lapses-before.Lapses))
	m.report("least seconds that any lease had left", after.Margin.Seconds())
	m.report("longest stall of a rack, seconds", after.Stall.Seconds())
	if after.Lapses+lost > 0 {
		m.expect("leases", fmt.Errorf("%d have run out, and %d hosts were declared lost", after.Lapses, lost))
	}
}

// restart returns the times from a kill until all leases are renewed, the API serves, and all shares are current.
func (m *measurement) restart() (renewed, serves, follow time.Duration) {
	killed := fence.Now()
	m.front.Kill()
	testutil.Must(m.t, m.front.Launch())
	m.control.Store(int64(m.front.PID()))
	var client sync.WaitGroup
	client.Go(func() {
		m.expect("the API after kill -9", poll(func() error {
			_, err := m.accounts[0].client.Do(tenant.Query("ec2", "DescribeInstances", "MaxResults=100"))
			return err
		}))
		serves = fence.Now() - killed
	})
	m.expect("the leases after kill -9", poll(func() error {
		if m.leases(0).Oldest < killed+time.Second { // an earlier response may be from the killed process
			return errors.New("some are not renewed")
		}
		return nil
	}))
	renewed = fence.Now() - killed
	client.Wait()
	m.expect("the shares after kill -9", inParallel(m.size, func(n int) error {
		return poll(func() error { return m.racks[n%len(m.racks)].Call("Rack.Sync", n, nil) })
	}))
	return renewed, serves, fence.Now() - killed
}

// handshakes returns how long this machine takes for both ends of a connection and a ping for each host.
func (m *measurement) handshakes() time.Duration {
	trust := peer.Trust{Nodes: map[string]peer.Trusted{"probe": {Key: peertest.Key("probe").Public()}}}
	l := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(m.t)
	n := testutil.MustGet(peer.New(peer.Config{
		ID: "probe", Key: peertest.Key("probe"), Trust: trust, Listener: l, Timeout: *timeout,
	}))(m.t)
	defer n.Close()
	begun := time.Now()
	m.expect("bare handshakes", inParallel(m.size, func(int) error {
		if !n.Reaches("probe", l.Addr().String()) {
			return errors.New("no response")
		}
		return nil
	}))
	return time.Since(begun)
}

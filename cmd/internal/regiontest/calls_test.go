package regiontest

import (
	"sync/atomic"
	"time"
)

// steadyTime is the part of a beat over which the calls of a round are spread.
const steadyTime = 3200 * time.Millisecond

// caller is an account whose calls are measured.
type caller struct {
	*account
	instances []string // that it has launched
}

// action is a call whose cost is measured.
type action struct {
	name  string
	calls int                          // of an account in a round
	added int                          // instances that a call adds
	call  func(c *caller, n int) error // n counts the calls of the account
}

func actions() []action {
	return []action{
		{"DescribeInstances", 10, 0, describe},
		{"AuthorizeSecurityGroupIngress", 10, 0, func(c *caller, n int) error {
			_, err := c.call("AuthorizeSecurityGroupIngress",
				"GroupId=%s&IpProtocol=tcp&FromPort=%d&ToPort=%[2]d&CidrIp=10.0.0.0/8", c.group, n+1)
			return err
		}},
		{"RunInstances", 4, 1, func(c *caller, _ int) error {
			id, err := c.launch(1, "")
			c.instances = append(c.instances, id)
			return err
		}},
		{"TerminateInstances", 4, -1, func(c *caller, n int) error {
			_, err := c.call("TerminateInstances", "InstanceId.1=%s", c.instances[n])
			return err
		}},
	}
}

func describe(c *caller, _ int) error {
	_, err := c.call("DescribeInstances", "MaxResults=100")
	return err
}

// measureCalls has a hundred accounts make the same calls at each size. If small is not nil, that region takes turns
// with m, because the speed of a machine drifts within the time that a large region takes to build.
//
// The calls come at a steady rate, and in a last round as a burst. A burst is cheaper in a small region, where all
// calls concern the same few hosts, which then get many changes in one delta.
func (m *measurement) measureCalls(small *measurement) {
	measure := func(measurement string, a action, first, count int, within time.Duration) {
		var costs, ratios []float64
		for round := first; round < first+count; round++ {
			m.avoidMeasurements(4 * beat)
			cost := m.cost(a, round, within)
			costs = append(costs, cost)
			if small != nil {
				ratios = append(ratios, cost/small.cost(a, round, within))
			}
		}
		m.say("%s: the rounds took %.2f, side by side %.2f", measurement, costs, ratios)
		m.report(measurement, median(costs))
		if small != nil {
			m.report(measurement+", side by side with the smallest size", median(ratios))
		}
	}
	// This call connects, and fills the caches, which hold all accounts only in a small region.
	measure("DescribeInstances: an account's first", action{"DescribeInstances", 1, 0, describe}, 0, 1, steadyTime)
	for _, a := range actions() {
		measure(a.name+measurementCall, a, 0, *rounds, steadyTime)
		measure(a.name+": in a burst", a, *rounds, 1, 0)
	}
}

// cost makes one round of calls within some time, and returns the control node's ms of CPU for a call. That includes
// what the hosts ask of the control node to carry the call out, and excludes the use at rest.
func (m *measurement) cost(a action, round int, within time.Duration) float64 {
	count := min(100, len(m.accounts))
	for n := len(m.callers); n < count; n++ {
		m.callers = append(m.callers, &caller{account: m.accounts[n*len(m.accounts)/count]})
	}
	running, step := m.load().Running, within/time.Duration(a.calls*count)
	var done atomic.Int64
	u := m.during(func() {
		begun := time.Now()
		for n := range a.calls {
			m.expect(a.name, inParallel(count, func(k int) error {
				time.Sleep(time.Until(begun.Add(step * time.Duration(n*count+k))))
				err := a.call(m.callers[k], round*a.calls+n)
				if err == nil {
					done.Add(1)
				}
				return err
			}))
		}
		m.launched.Add(int64(a.added) * done.Load())
		if a.added != 0 {
			m.expect(a.name, m.awaitVMs(running+a.added*int(done.Load())))
			time.Sleep(time.Second) // for the first status checks
		}
		time.Sleep(time.Second / 2)
		time.Sleep(beat - time.Since(begun)%beat)
	})
	return (u.control - m.idle*u.seconds) / float64(done.Load())
}

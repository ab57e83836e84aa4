package model

import (
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
)

// faultKind is a way to disturb the installation. inject returns when the fault is over.
type faultKind struct {
	name   string
	inject func(a *actor, victim *cloudtest.Node)
	// ofCoordinator makes the node that runs most background work the victim, instead of a random node.
	ofCoordinator bool
}

func faultKinds() []faultKind {
	return []faultKind{
		{"isolate a node", (*actor).isolate, false},
		{"isolate the coordinator", (*actor).isolate, true},
		{"isolate all nodes", (*actor).isolateAll, false},
		{"cut one link", (*actor).cutLink, true},
		{"block a node's incoming traffic", (*actor).blockIncoming, true},
		{"reset connections", func(a *actor, n *cloudtest.Node) { a.cloud.Network.Reset(n.Host.IP) }, false},
		{"restart a node", (*actor).restart, false},
		{"restart the coordinator", (*actor).restart, true},
		{"abort the coordinator", (*actor).abortIsolated, true},
		{"restart all nodes", (*actor).restartAll, false},
		{"lose the secondary region", func(a *actor, _ *cloudtest.Node) { a.lose(a.secondary) }, false},
		{"lose the remote tier", func(a *actor, _ *cloudtest.Node) { a.lose(a.tier) }, false},
	}
}

// injectFaults draws the faults from a shuffled deck, so that every kind occurs. Between them, it replaces a node.
func (a *actor) injectFaults() {
	defer close(a.calm)
	kinds, replacement := faultKinds(), nodeReplacement{actor: a}
	for i := range *faultCount {
		if i%len(kinds) == 0 {
			a.random.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
		}
		a.sleep(a.between(time.Second/2, 8*time.Second))
		a.probeIfHealthy()
		if i >= *faultCount/3 {
			_ = replacement.advance() // it continues after the next fault
		}
		kind, victim := kinds[i%len(kinds)], pick(a, a.nodes()...)
		if kind.ofCoordinator {
			victim = a.coordinatorOr(victim)
		}
		close(*a.nextFault.Swap(new(make(chan struct{}))))
		a.sleep(a.between(time.Millisecond/2, 50*time.Millisecond))
		a.record("FAULT %d: %s (%s)", a.faults.Add(1), kind.name, victim.Name)
		kind.inject(a, victim)
		a.cloud.Heal()
		a.record("FAULT is over")
	}
	a.eventually(workSucceeds, replacement.advance)
}

func (a *actor) coordinatorOr(other *cloudtest.Node) *cloudtest.Node {
	status, _ := other.ClusterStatus() // there may be no coordinator yet
	for _, member := range status.Nodes {
		for _, n := range a.nodes() {
			if member.Coordinator && member.Name == n.Name {
				return n
			}
		}
	}
	return other
}

// duration ranges from less than an election timeout to more than a host lease.
func (a *actor) duration() time.Duration {
	if a.random.IntN(8) == 0 {
		return a.between(10*time.Second, 45*time.Second)
	}
	return a.between(300*time.Millisecond, 10*time.Second)
}

// endure lets a fault last. If it lasts long enough to be noticed, a witness must report it.
func (a *actor) endure(witnesses []*cloudtest.Node) {
	const noticed = 5 * time.Second
	d, witness := a.duration(), pick(a, witnesses...)
	a.sleep(d)
	if d > noticed {
		a.at(witness).wantUnhealthy()
	}
}

func (a *actor) others(than *cloudtest.Node) []*cloudtest.Node {
	return slices.DeleteFunc(slices.Clone(a.nodes()), func(n *cloudtest.Node) bool { return n == than })
}

// partition blocks traffic among the nodes of the primary region. They all still reach the secondary region and the
// remote tier, so a deposed coordinator can do harm there.
func (a *actor) partition(blocked func(from, to *cloudtest.Node) bool) {
	links := map[[2]netip.Addr]bool{}
	for _, from := range a.nodes() {
		for _, to := range a.nodes() {
			links[[2]netip.Addr{from.Host.IP, to.Host.IP}] = blocked(from, to)
		}
	}
	a.cloud.Network.Partition(func(from, to netip.Addr) bool { return links[[2]netip.Addr{from, to}] })
}

func (a *actor) isolate(n *cloudtest.Node) {
	a.partition(func(from, to *cloudtest.Node) bool { return from == n || to == n })
	a.endure(a.nodes())
}

func (a *actor) isolateAll(*cloudtest.Node) {
	a.partition(func(_, _ *cloudtest.Node) bool { return true })
	a.endure(a.nodes())
}

func (a *actor) cutLink(n *cloudtest.Node) {
	ends := []*cloudtest.Node{n, pick(a, a.others(n)...)}
	a.partition(func(from, to *cloudtest.Node) bool { return slices.Contains(ends, from) && slices.Contains(ends, to) })
	a.endure(a.nodes())
}

// blockIncoming lets a node's commits take effect without its knowledge.
func (a *actor) blockIncoming(n *cloudtest.Node) {
	a.partition(func(_, to *cloudtest.Node) bool { return to == n })
	a.endure(a.nodes())
}

func (a *actor) restart(n *cloudtest.Node) {
	a.require(workSucceeds, n.Stop())
	a.endure(a.others(n))
	a.require(workSucceeds, n.Start())
}

// abortIsolated is the nearest thing to a crash: the node can neither finish its work nor hand over its leadership.
func (a *actor) abortIsolated(n *cloudtest.Node) {
	a.cloud.Isolate(n)
	a.require(workSucceeds, n.Abort())
	a.endure(a.others(n))
	a.cloud.Heal()
	a.require(workSucceeds, n.Start())
}

func (a *actor) restartAll(*cloudtest.Node) {
	var aborts []func()
	for _, n := range a.nodes() {
		aborts = append(aborts, func() { a.require(workSucceeds, n.Abort()) })
	}
	a.together(aborts...)
	for _, n := range a.nodes() {
		a.sleep(a.between(time.Millisecond, 5*time.Second))
		n.Launch()
	}
	for _, n := range a.nodes() {
		a.require(workSucceeds, n.WaitReady())
	}
}

// lose makes a server outside the primary region unreachable.
func (a *actor) lose(n *cloudtest.Node) {
	if pick(a, true, false) {
		a.cloud.Isolate(n)
		a.sleep(a.duration())
		return
	}
	a.require(workSucceeds, n.Abort())
	a.sleep(a.duration())
	a.require(workSucceeds, n.Start())
}

//go:build linux

package nft

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Taps with the same conntrack timeouts share a set whose name begins with timeoutSets. An object "ct timeout" of the
// same name is created and deleted with the set.
const (
	timeoutSets = "timeout_"
	timeoutName = timeoutSets + "%d_%06d_%d" // the protocol, and the seconds with and without replies
)

// encodingTimeouts guards a global map of the library, into which it writes the times of every object that it encodes.
var encodingTimeouts sync.Mutex

// timeoutChanges adds the timeouts of the taps to the plan.
func (t *Table) timeoutChanges(p *plan, taps []Tap) {
	var u desiredObjects
	names := map[string]bool{}
	for k := range taps {
		add := func(protocol, replied, unreplied int) {
			// A timeout of 0 keeps the kernel's default.
			if replied > 0 && taps[k].validate() == nil {
				name := fmt.Sprintf(timeoutName, protocol, replied, unreplied)
				names[name] = true
				u.elements = append(u.elements, element{object{inet, name}, string(ifname(taps[k].Name)), ""})
			}
		}
		add(TCP, taps[k].Timeouts.TCP, 0)
		add(UDP, taps[k].Timeouts.UDPStream, taps[k].Timeouts.UDP)
	}
	if len(names) == 0 {
		if _, applied := t.mu.units[timeoutSets]; applied {
			p.changes = append(p.changes, change{timeoutSets, nil, func() {}})
		}
		return
	}
	rules := []rule{accepts("a known connection", status(statusConfirmed, true)), accepts("of a load balancer",
		balanced())}
	// Two guests of a host share the entry of their connection. The shorter time comes first, and applies.
	for _, name := range slices.Sorted(maps.Keys(names)) {
		apply := join(protocol(int(timeoutOf(name).L4Proto)),
			one(&expr.Objref{Type: int(nftables.ObjTypeCtTimeout), Name: name}))
		rules = append(rules, accepts("from @"+name, interfaceIn(expr.MetaKeyIIFNAME, name), apply),
			accepts("to @"+name, interfaceIn(expr.MetaKeyOIFNAME, name), apply))
	}
	u.chains = []chain{filter("timeouts", nftables.ChainHookForward, 10, nftables.ChainPolicyAccept, rules...)}
	p.changes = append(p.changes, change{timeoutSets, &u, func() {}})
}

func timeoutOf(set string) *expr.CtTimeout {
	c := &expr.CtTimeout{L3Proto: unix.NFPROTO_INET}
	var replied, unreplied uint32
	_, _ = fmt.Sscanf(set, timeoutName, &c.L4Proto, &replied, &unreplied) // the kernel refuses the protocol 0
	c.Policy = (expr.CtStatePolicyTimeout{expr.CtStateTCPESTABLISHED: replied})
	if c.L4Proto == UDP {
		c.Policy = expr.CtStatePolicyTimeout{expr.CtStateUDPREPLIED: replied, expr.CtStateUDPUNREPLIED: unreplied}
	}
	return c
}

// timeoutObject returns the object that belongs to a set.
func timeoutObject(table *nftables.Table, set string) nftables.Obj {
	return &nftables.NamedObj{Table: table, Name: set, Type: nftables.ObjTypeCtTimeout, Obj: timeoutOf(set)}
}

func addTimeout(conn *nftables.Conn, table *nftables.Table, set string) {
	encodingTimeouts.Lock()
	defer encodingTimeouts.Unlock()
	conn.AddObj(timeoutObject(table, set))
}

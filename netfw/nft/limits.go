//go:build linux

package nft

import (
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Sets that limit guests.
const (
	// full holds the interfaces that may have no further connections. Its elements count the dropped packets.
	full = "full"
	// rates is filled by the kernel: for each interface, a token bucket for its packets to the router's services.
	rates = "rates"
)

// serviceRate is how many requests of an interface reach the sockets of its network per second. The services have lower
// limits of their own; this one keeps a flood from using the CPU of the server and the buffers of the sockets.
const serviceRate = 2048

// tooFast returns a rule that drops the packets of an interface beyond serviceRate.
func tooFast(what string, m ...match) rule { return beyondRate(what, serviceRate, m...) }

func beyondRate(what string, rate uint32, m ...match) rule {
	limit := &expr.Limit{
		Type: expr.LimitTypePkts, Rate: uint64(rate), Burst: rate, Unit: expr.LimitTimeSecond, Over: true,
	}
	return drops(what+" beyond the rate in @"+rates, append(m, match{loadMeta(expr.MetaKeyIIFNAME), &expr.Dynset{
		SrcRegKey: reg, SetName: rates, Operation: unix.NFT_DYNSET_OP_UPDATE, Timeout: time.Minute,
		Exprs: []expr.Any{limit},
	}})...)
}

// overLimit returns a rule that drops the packets from or to a full interface that would create a tracked connection.
func overLimit(key expr.MetaKey) rule {
	text := "a new connection from @" + full
	if key == expr.MetaKeyOIFNAME {
		text = "a new connection to @" + full
	}
	// A connection is unconfirmed until its first packet has passed all hooks.
	return drops(text, status(statusConfirmed, false), match{
		loadMeta(key), &expr.Lookup{SourceRegister: reg, SetName: full},
	})
}

// SetFull replaces the set of interfaces that are at their connection limit and get no new connections: taps in a
// network's table, uplinks in the host's. It does nothing before the table's rules are applied. The set is cleared when
// the table is reloaded from the kernel, for example after a restart.
func (t *Table) SetFull(interfaces []string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.kernel == nil || len(t.mu.units) == 0 {
		return nil
	}
	var u desiredObjects
	for _, name := range interfaces {
		u.elements = append(u.elements, element{object{inet, full}, string(ifname(name)), ""})
	}
	return t.transact([]change{{full, &u, func() {}}})
}

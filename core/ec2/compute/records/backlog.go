package records

import (
	"context"
	"strings"
	"time"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
)

const (
	// MaxBacklog is the number of pending instances at which the hosts count as overloaded, and launches are throttled.
	MaxBacklog = 4096
	// hostBacklog is the most that one host adds to that number, so that a few slow hosts do not slow down the region.
	hostBacklog = 64
	// backlogAge is the time after which a pending instance no longer counts: it is stuck, and not queued.
	backlogAge = time.Minute

	backlogTick = 100 * time.Millisecond // how long the backlog total is cached
	// backlogWait is how long a call waits before it is refused. A refused client may call again at once.
	backlogWait = 2 * time.Second
)

// backlog holds the instances that have become pending since this node began to follow the metadata store.
type backlog struct {
	starts map[string]start // keyed by account and id

	summed    time.Time
	total     int
	byAccount map[string]int
	largest   string // the account with the most starts
	others    int    // total without that account
}

type start struct {
	host  string
	since time.Time
}

func (b *backlog) put(name, value []byte) {
	if p, err := ProgressOf(value); err != nil || p.State != Pending || len(name) < AccountIDLength {
		delete(b.starts, string(name))
	} else if _, known := b.starts[string(name)]; !known {
		b.starts[string(name)] = start{string(p.Host), time.Now()}
	}
}

// Progress is the subset of an instance's fields needed by watchers that decode every commit.
type Progress struct {
	State   State
	Host    []byte // aliases the row's bytes
	Changed int64
}

// ProgressOf reads the row of an instance without decoding the other fields.
func ProgressOf(value []byte) (p Progress, err error) {
	rest, err := Schema.Open(value)
	if err != nil {
		return p, err
	}
	fields, rest, err := msgp.ReadMapHeaderBytes(rest)
	for ; fields > 0 && err == nil; fields-- {
		var name []byte
		if name, rest, err = msgp.ReadMapKeyZC(rest); err != nil {
			break
		}
		switch string(name) {
		// These are the MessagePack keys of the Instance fields.
		case "st":
			rest, err = p.State.UnmarshalMsg(rest)
		case "ho":
			p.Host, rest, err = msgp.ReadStringZC(rest)
		case "ch":
			p.Changed, rest, err = msgp.ReadInt64Bytes(rest)
		default:
			rest, err = msgp.Skip(rest)
		}
	}
	return p, err
}

// AdmitStarts returns nil once an account may launch or start n instances. While the hosts are behind, an account may
// have only its fair share of MaxBacklog pending, and at least one instance. After two seconds of waiting, the error
// has the reason RequestLimitExceeded. The largest backlog counts only against its own account, so that a single
// account cannot get the others throttled.
func (s *Store) AdmitStarts(ctx context.Context, account string, n int) error {
	// capacity is nil on a compute-only node.
	for waited := time.Duration(0); s.capacity != nil && !s.admits(account, n); waited += backlogTick {
		if waited >= backlogWait || ctx.Err() != nil {
			return errs.New(errs.Unavailable, controlstore.TooManyConflicts, "Request limit exceeded.")
		}
		controller.Sleep(ctx, backlogTick)
	}
	return nil
}

func (s *Store) admits(account string, n int) bool {
	x, b := s.capacity, &s.capacity.backlog
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(b.starts) < MaxBacklog || len(x.hosts)*hostBacklog < MaxBacklog {
		return true
	}
	if now := time.Now(); now.Sub(b.summed) >= backlogTick {
		b.summed, b.total, b.others, b.byAccount = now, 0, 0, map[string]int{}
		byHost, ofLargest := map[string]int{}, map[string]int{}
		for name, one := range b.starts {
			if now.Sub(one.since) > backlogAge {
				delete(b.starts, name)
				continue
			}
			byHost[one.host]++
			owner := name[:AccountIDLength]
			if b.byAccount[owner]++; b.byAccount[owner] > b.byAccount[b.largest] {
				b.largest = owner
			}
		}
		for name, one := range b.starts {
			if name[:AccountIDLength] == b.largest {
				ofLargest[one.host]++
			}
		}
		for id, pending := range byHost {
			if at, ok := x.find(id); ok && x.hosts[at].Up && !s.unresponsive(id) {
				b.total += min(pending, hostBacklog)
				b.others += min(pending-ofLargest[id], hostBacklog)
			}
		}
	}
	behind := b.others >= MaxBacklog || account == b.largest && b.total >= MaxBacklog
	if behind && b.byAccount[account]+n > max(MaxBacklog/(len(b.byAccount)+1), 1) {
		return false
	}
	// Count the admitted starts until the next recount, so that concurrent calls cannot all pass.
	b.byAccount[strings.Clone(account)] += n
	return true
}

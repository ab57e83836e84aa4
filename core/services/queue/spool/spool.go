package spool

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// stepRows and stepBytes limit what one request expires, reveals, skips or moves.
	stepRows, stepBytes = 256, 4 << 20
	// receiveBytes ends a receive early, because an account can have dozens of responses in memory.
	receiveBytes = 1 << 20
	// minLookahead is the initial head.Lookahead, the timer scan window in milliseconds. It doubles with each scan.
	// So a busy spool does not scan the same deleted timers often, and an idle spool is rarely scanned.
	minLookahead = 250
	memoTime     = 5 * time.Minute
)

// spool is a transaction's working copy of one spool (a queue's message store).
type spool struct {
	Spec
	head
	tx          *transaction
	stored      head
	revision    kv.Index
	earliest    int64 // earliest of the timers that the transaction has set
	written     bool
	wakeWaiters bool // waiting receivers must check for messages again
}

type message struct {
	state
	group, origin string
}

// set writes a row, or deletes it if value is nil.
func (s *spool) set(key string, value []byte) {
	s.tx.writes[key], s.written = value, true
	s.tx.size += rowCost + len(value)
}

func (s *spool) charge(bytes int64) {
	s.Bytes += bytes
	s.tx.grown += bytes
}

// load returns a message, or nil.
func (s *spool) load(number int64) *message {
	m := new(message)
	if number == 0 || !s.tx.read(s.ID.key(stateRow, number), &m.state, &m.group, &m.origin) {
		return nil
	}
	return m
}

func (s *spool) body(m *message) []byte {
	body := s.tx.get(s.ID.key(bodyRow, m.Number)).Data
	if body == nil {
		s.tx.fail(fmt.Errorf("%w: message %d of %s has no body", controlstore.ErrMalformed, m.Number, s.ARN))
	}
	return body
}

// save writes the state of a message. A message that can be received now joins the ready queue (Line).
func (s *spool) save(m *message) {
	// It is visible, has no predecessor in its FIFO group, and is not queued yet.
	if m.HiddenUntil == 0 && m.Previous == 0 && m.Position == 0 {
		m.Position, s.wakeWaiters = s.Line.End, true
		s.Line.End++
		s.set(s.ID.key(lineRow, m.Position), encode(m.Number))
	}
	s.set(s.ID.key(stateRow, m.Number), encode(&m.state, m.group, m.origin))
}

func (s *spool) counterOf(m *message) *int64 {
	switch {
	case m.HiddenUntil == 0:
		return &s.Visible
	case m.Received == 0:
		return &s.Delayed
	}
	return &s.InFlight
}

func (s *spool) hasTimers() bool { return s.InFlight+s.Delayed > 0 }

// place adds m to the depth counters and saves it. If hide is positive, it hides m and sets a timer to reveal it.
func (s *spool) place(m *message, hide time.Duration) {
	if hide > 0 {
		m.HiddenUntil = s.tx.now + hide.Milliseconds()
		if !s.hasTimers() || m.HiddenUntil < s.Due {
			s.Due, s.Lookahead, s.wakeWaiters = m.HiddenUntil, minLookahead, true
		}
		s.earliest = min(s.earliest, m.HiddenUntil)
		s.set(s.ID.key(timerRow, m.HiddenUntil, m.Number), []byte{byte(schema)})
	}
	*s.counterOf(m)++
	s.save(m)
}

// lift undoes place: it removes m from the depth counters, the timers and the ready queue. Its state row stays.
func (s *spool) lift(m *message) {
	*s.counterOf(m)--
	if m.HiddenUntil != 0 {
		s.set(s.ID.key(timerRow, m.HiddenUntil, m.Number), nil)
	}
	if m.Position != 0 {
		s.set(s.ID.key(lineRow, m.Position), nil)
	}
	if s.Visible == 0 {
		s.Line.First = s.Line.End
	} else if m.Position == s.Line.First {
		s.Line.First++
	}
	m.HiddenUntil, m.Position = 0, 0
}

// add adds a message that is in no spool. It gets the next number.
func (s *spool) add(m message, body []byte, delay time.Duration) {
	m.Number = s.Numbers.End
	s.Numbers.End = m.Number + 1
	if s.Total() == 0 {
		s.Numbers.First = m.Number
	}
	m.Nonce, m.Size, m.Arrived = rand.Int64(), int64(len(body)+overhead), s.tx.clock.Latest.UnixMilli()
	m.Sent, m.Received, m.Previous, m.Next = cmp.Or(m.Sent, m.Arrived), 0, 0, 0
	if s.FIFO {
		// A FIFO group is a doubly linked list, and its row holds the number of its last message.
		s.tx.read(s.ID.key(groupRow)+m.group, &m.Previous)
		s.set(s.ID.key(groupRow)+m.group, encode(m.Number))
		if last := s.load(m.Previous); last != nil {
			last.Next = m.Number
			s.save(last)
		}
	}
	s.set(s.ID.key(bodyRow, m.Number), body)
	s.charge(m.Size)
	s.place(&m, delay)
}

// remove deletes m, releases its quota, and unlinks it from its FIFO group, which may unblock the next message.
func (s *spool) remove(m *message) {
	s.lift(m)
	s.set(s.ID.key(stateRow, m.Number), nil)
	s.set(s.ID.key(bodyRow, m.Number), nil)
	s.charge(-m.Size)
	if previous := s.load(m.Previous); previous != nil {
		previous.Next = m.Next
		s.save(previous)
	}
	if next := s.load(m.Next); next != nil {
		next.Previous = m.Previous
		s.save(next)
	} else if m.Previous != 0 {
		s.set(s.ID.key(groupRow)+m.group, encode(m.Previous))
	} else if s.FIFO {
		s.set(s.ID.key(groupRow)+m.group, nil)
	}
}

// front returns the first message in the ready queue. If that slot is vacant, front advances past it and returns nil.
func (s *spool) front() *message {
	var number int64
	s.tx.read(s.ID.key(lineRow, s.Line.First), &number)
	m := s.load(number)
	if m == nil {
		s.Line.First++
	}
	return m
}

func (s *spool) timersDue() bool { return s.hasTimers() && s.Due <= s.tx.now }

// reveal makes messages visible once their delay or visibility timeout has expired.
func (s *spool) reveal() {
	if !s.timersDue() {
		return
	}
	next, left := s.tx.now+s.Lookahead, stepRows
	s.tx.scan(s.ID.key(timerRow, s.Due), s.ID.key(timerRow, next), func(key *keys.Decoder) bool {
		due, number := int64(key.Uint64()), int64(key.Uint64())
		if left--; due > s.tx.now || left < 0 {
			next = due
			return false
		}
		// The scan does not see this transaction's writes, so the timer may be stale.
		if m := s.load(number); m != nil && m.HiddenUntil == due {
			s.lift(m)
			s.place(m, 0)
		}
		return s.hasTimers()
	})
	// earliest covers the timers set by this transaction, which the scan has missed.
	s.Due, s.Lookahead = min(next, s.earliest), min(2*s.Lookahead, MaxHidden.Milliseconds())
}

func (s *spool) expired(m *message) bool {
	return s.Retention > 0 && s.tx.clock.Passed(time.UnixMilli(m.Sent).Add(s.Retention))
}

// recall returns the value that remember stored for a key within memoTime, or nil.
func (s *spool) recall(key string) []byte {
	var until int64
	var value string
	if !s.tx.read(s.ID.key(memoRow)+key, &until, &value) || until <= s.tx.now {
		return nil
	}
	return []byte(value)
}

// remember stores a memo: a request's result, kept for memoTime to deduplicate retries.
func (s *spool) remember(key string, value []byte) {
	until := s.tx.now + memoTime.Milliseconds()
	s.set(s.ID.key(memoRow)+key, encode(until, string(value)))
	s.set(s.ID.key(expiryRow, s.Memos.End), encode(until, key))
	s.Memos.End++
	s.charge(overhead)
}

// forgetOne deletes the oldest memo if it has expired.
func (s *spool) forgetOne() bool {
	var until int64
	var key string
	row := s.ID.key(expiryRow, s.Memos.First)
	if s.Memos.First == s.Memos.End || s.tx.read(row, &until, &key) && until > s.tx.now {
		return false
	}
	if s.recall(key) == nil { // the key may have been used again
		s.set(s.ID.key(memoRow)+key, nil)
	}
	s.set(row, nil)
	s.Memos.First++
	s.charge(-overhead)
	return true
}

package spool

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
)

func (tx *transaction) apply(r *Request) *Response {
	s, out := tx.open(r.Spec), new(Response)
	switch {
	case r.Drop:
		s.charge(-s.Bytes)
		s.head, s.wakeWaiters = head{Dropped: true}, true
	case s.Dropped:
		out.Dropped = true
	case r.Send != nil:
		s.send(r.Send, out)
	case r.Receive != nil:
		s.receive(r.Receive, out)
	case r.Move != nil:
		s.move(r.Move, out)
	case r.Sweep:
		s.sweep(out)
	default:
		out.Outcomes = opt.Map(r.Change, s.change)
	}
	out.Depth = s.Depth
	if s.hasTimers() {
		out.Next = time.Duration(max(s.Due-tx.now, 1)) * time.Millisecond
	}
	return out
}

func (s *spool) send(r *Send, out *Response) {
	used, err := controlstore.Counter(s.tx.view, []byte(usedPrefix+s.ID.owner()))
	s.tx.fail(err)
	if out.Full = used+s.tx.grown+r.Bytes() > r.Limit; out.Full {
		return
	}
	for _, o := range r.Messages {
		m := message{group: o.Group}
		m.ID, m.Number = uuid.New(), s.Numbers.End
		duplicate := o.Key != "" && s.deduplicate(o.Key, &m)
		out.Messages = append(out.Messages, Message{ID: m.ID, Receipt: m.Receipt, Duplicate: duplicate})
		switch {
		case duplicate:
		case r.FanOut:
			s.Numbers.End++
			for _, i := range o.To {
				if target := s.tx.open(r.Targets[i]); !target.Dropped {
					// A target receives only from this spool, so it reuses its sequence numbers.
					target.Numbers.End = m.Number
					target.add(m, o.Body, o.Delay)
				}
			}
		default:
			s.add(m, o.Body, o.Delay)
		}
	}
}

// deduplicate reports whether a message is a duplicate, and then gives it the ID and the number of the original.
func (s *spool) deduplicate(key string, m *message) bool {
	original := struct {
		ID     uuid.UUID
		Number int64
	}{m.ID, m.Number}
	// Memos record recent results. The prefix is "s" for sends and "r" for receive attempts.
	memo := s.recall("s" + key)
	if memo == nil {
		s.remember("s"+key, encode(&original))
		return false
	}
	s.tx.fail(decode(memo, &original))
	m.ID, m.Number = original.ID, original.Number
	return true
}

// workBudget returns a function that reports whether the request may process another row within stepRows and stepBytes.
func (s *spool) workBudget() func() bool {
	rows, end := 0, s.tx.size+stepBytes
	return func() bool {
		rows++
		return rows <= stepRows && s.tx.size < end && s.tx.err == nil
	}
}

// receive delivers up to r.Max messages from the ready queue (Line), expiring or dead-lettering messages as it meets
// them. In a FIFO spool it follows each message with the next ones in its group.
func (s *spool) receive(r *Receive, out *Response) {
	if r.Attempt != "" && s.replayAttempt(r, out) {
		return
	}
	s.reveal()
	// Messages that become visible from now on are left to the next request, which matters if Hide is 0.
	end, may, size := s.Line.End, s.workBudget(), 0
	wanted := func() bool { return len(out.Messages) < r.Max && size < receiveBytes }
	for wanted() && s.Line.First < end && may() {
		for m := s.front(); m != nil && m.HiddenUntil == 0; m = s.load(m.Next) {
			if !s.retire(m, r) {
				m.Receives++
				s.deliver(m, r.Hide, out)
				size += len(out.Messages[len(out.Messages)-1].Body)
			}
			if !wanted() || !may() {
				break
			}
		}
	}
	out.More = s.Line.First < s.Line.End || s.timersDue()
	if r.Attempt != "" && len(out.Messages) > 0 {
		memo, _ := json.Marshal(opt.Map(out.Messages, func(m Message) Receipt { return m.Receipt })) // only numbers
		s.remember("r"+r.Attempt, memo)
	}
}

// retire deletes m if it has expired, or moves it to the dead-letter queue if it has reached r.MaxReceives. It reports
// whether it removed m.
func (s *spool) retire(m *message, r *Receive) bool {
	if s.expired(m) {
		s.remove(m)
		return true
	}
	if r.DeadLetters == nil || m.Receives < r.MaxReceives || s.tx.open(*r.DeadLetters).Dropped {
		return false
	}
	body := s.body(m)
	s.remove(m)
	dead := *m
	dead.origin = s.ARN
	if s.FIFO { // as in AWS, the retention period restarts only for FIFO queues
		dead.Sent = 0
	}
	s.tx.open(*r.DeadLetters).add(dead, body, 0)
	return true
}

func (s *spool) deliver(m *message, hide time.Duration, out *Response) {
	// lift and place move the message from its current state to hidden for the given time.
	s.lift(m)
	m.Received, m.FirstReceived = s.tx.now, cmp.Or(m.FirstReceived, s.tx.clock.Latest.UnixMilli())
	s.place(m, hide)
	out.Messages = append(out.Messages, Message{
		Receipt: m.Receipt, ID: m.ID, Sent: m.Sent, FirstReceived: m.FirstReceived, Group: m.group, Origin: m.origin,
		Body: s.body(m),
	})
}

// replayAttempt serves a retried ReceiveRequestAttemptId: it redelivers the same messages, if all are still in flight
// from that attempt.
func (s *spool) replayAttempt(r *Receive, out *Response) bool {
	var receipts []Receipt
	if memo := s.recall("r" + r.Attempt); memo != nil {
		s.tx.fail(json.Unmarshal(memo, &receipts))
	}
	var all []*message
	for _, receipt := range receipts {
		m := s.load(receipt.Number)
		if m == nil || m.Receipt != receipt || m.HiddenUntil <= s.tx.now {
			return false
		}
		all = append(all, m)
	}
	for _, m := range all {
		s.deliver(m, r.Hide, out)
	}
	return len(all) > 0
}

func (s *spool) change(c Change) Outcome {
	switch m := s.load(c.Number); {
	// The random nonce keeps receipts from being guessed.
	case m == nil || m.Nonce != c.Nonce:
		return Missing
	case s.FIFO && (m.Receives != c.Receives || m.HiddenUntil <= s.tx.now):
		return Outdated
	case c.Delete:
		s.remove(m)
	// The limit counts from the receive, with a second of tolerance.
	case s.tx.now-m.Received > (MaxHidden - c.Hide + time.Second).Milliseconds():
		return TooLong
	default:
		s.lift(m)
		s.place(m, c.Hide)
	}
	return Changed
}

// move transfers visible messages to the spool that r.To gives for their origin. It stops at the first one without a
// usable destination.
func (s *spool) move(r *Move, out *Response) {
	s.reveal()
	for may := s.workBudget(); out.Moved < r.Max && s.Line.First < s.Line.End && may(); {
		m := s.front()
		// The empty Receive has no dead-letter queue, so this only expires the message.
		if m == nil || s.retire(m, new(Receive)) {
			continue
		}
		to, ok := r.To[m.origin]
		if !ok || s.tx.open(to).Dropped {
			out.Unrouted = &m.origin
			break
		}
		s.tx.open(to).add(message{state: state{ID: uuid.New()}, group: m.group}, s.body(m), 0)
		s.remove(m)
		out.Moved++
	}
	out.More = s.Line.First < s.Line.End || s.timersDue()
}

// sweep deletes a bounded number of expired messages and deduplication records, and reports the age of the oldest
// remaining message.
func (s *spool) sweep(out *Response) {
	s.reveal()
	may := s.workBudget()
	if s.Total() > 0 {
		s.tx.scan(s.ID.key(stateRow, s.Numbers.First), s.ID.key(stateRow, s.Numbers.End), func(key *keys.Decoder) bool {
			s.Numbers.First = int64(key.Uint64())
			m := s.load(s.Numbers.First)
			// The scan does not see this transaction's own deletions.
			if m == nil {
				return true
			}
			if !s.expired(m) || !may() {
				out.Age = max(s.tx.clock.Latest.Sub(time.UnixMilli(m.Arrived)), 0)
				return false
			}
			s.remove(m)
			return true
		})
	}
	// Delete expired deduplication records.
	for may() && s.forgetOne() {
	}
	out.More = !may() || s.timersDue()
}

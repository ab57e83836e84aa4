package spool

import (
	"crypto/rand"
	"time"

	"github.com/google/uuid"
)

// ID identifies a spool, the message store of one queue or subscription. IDs are never reused.
type ID string

// Service is the first part of an ID. Each service has its own count of bytes.
type Service string

// The services.
const (
	Queues Service = "sqs"
	Topics Service = "sns"
)

// ownerLength is the length of an ID's owner prefix: the service and the 12-digit account ID.
const ownerLength = len(Queues) + 12

// NewID returns the ID for a new spool. The spool needs no creation.
func NewID(service Service, account string) ID {
	return ID(string(service) + account + rand.Text()[:16])
}

func (id ID) owner() string   { return string(id[:ownerLength]) }
func (id ID) account() string { return id.owner()[len(Queues):] }

// Spec describes a spool. All spools of a request must have the same service and account.
type Spec struct {
	ID        ID
	ARN       string // ARN of the queue, topic or subscription
	FIFO      bool
	Retention time.Duration // 0 disables expiration
}

// Request is an operation on a spool. Exactly one of the fields after Spec is set.
type Request struct {
	Spec
	Send    *Send    `json:",omitempty"`
	Receive *Receive `json:",omitempty"`
	Change  []Change `json:",omitempty"`
	Move    *Move    `json:",omitempty"`
	Sweep   bool     `json:",omitempty"` // delete what has expired, and return the Depth
	Drop    bool     `json:",omitempty"` // refuse all further requests, and release the spool's quota usage
}

// Send adds messages, all or none.
type Send struct {
	Messages []Outgoing
	Limit    int64 // the account's byte quota
	// With FanOut, the request's own spool only numbers and deduplicates the messages, and Targets get them.
	FanOut  bool
	Targets []Spec
}

// Outgoing is a message to be added.
type Outgoing struct {
	Body  []byte
	Group string
	Key   string // if not empty, a message with the same key within five minutes is a duplicate
	Delay time.Duration
	To    []int // indexes of Send.Targets
}

const (
	// overhead is the size charged per message in addition to its body.
	overhead = 512
	// MaxSendBytes limits [Send.Bytes], so that a commit can hold them.
	MaxSendBytes = 26 << 20
)

// Bytes returns the quota usage of the messages and their copies.
func (s *Send) Bytes() (n int64) {
	for _, m := range s.Messages {
		n += int64((len(m.Body) + overhead) * max(len(m.To), 1))
	}
	return n
}

// Receive returns visible messages and hides them.
type Receive struct {
	Max     int
	Hide    time.Duration
	Attempt string // optional ReceiveRequestAttemptId; a retry gets the same messages if they are unchanged
	// A message that has been received MaxReceives times goes to DeadLetters instead, unless that is nil.
	DeadLetters *Spec
	MaxReceives int64
}

// Receipt is a receipt handle: it identifies one delivery of a message.
type Receipt struct{ Number, Nonce, Receives int64 }

// Change deletes a received message, or resets its visibility timeout to Hide from now.
type Change struct {
	Receipt
	Delete bool
	Hide   time.Duration
}

// MaxHidden is the maximum visibility timeout.
const MaxHidden = 12 * time.Hour

// Outcome is the result of a Change.
type Outcome uint8

// The outcomes.
const (
	Changed  Outcome = iota
	Missing          // the spool has no such message
	Outdated         // the receipt is no longer valid
	TooLong          // the change exceeds MaxHidden
)

// Move turns visible messages into new messages of other spools.
type Move struct {
	Max int
	To  map[string]Spec // keyed by Message.Origin
}

// Message is a stored message. The result of a Send has only ID, Number and Duplicate.
type Message struct {
	Receipt
	ID                  uuid.UUID
	Sent, FirstReceived int64 // Unix milliseconds
	Group               string
	Origin              string // for a dead letter, the ARN of its source spool
	Body                []byte
	Duplicate           bool
}

// Depth counts the messages of a spool.
type Depth struct{ Visible, InFlight, Delayed int64 }

// Total returns the number of all messages.
func (d Depth) Total() int64 { return d.Visible + d.InFlight + d.Delayed }

// Response is the result of a Request.
type Response struct {
	Messages []Message
	Outcomes []Outcome
	Depth    Depth
	Age      time.Duration // after Sweep: age of the oldest message
	More     bool          // the same request would find more work at once
	Next     time.Duration // lower bound on the time until a hidden message becomes visible; 0 if none is hidden

	Moved    int
	Unrouted *string // the origin at which a Move has stopped, because Move.To lacks it

	Full    bool // a Send has exceeded its limit
	Dropped bool // Store.Do turns this into an error
}

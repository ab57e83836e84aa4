package queue

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
)

// Receive is a request to receive messages. Nil fields use the queue's defaults.
type Receive struct {
	Max, Visibility, Wait *int
	Attempt               *string
	Caller                Caller
}

// Caller is the API request behind a long poll, which is parked while the poll waits. *awsjson.Request implements it
// and documents the methods.
type Caller interface {
	Park() <-chan struct{}
	Unpark(context.Context) bool
}

// Incoming is a received message. Content.System has all its system attributes.
type Incoming struct {
	Content
	ID, Handle string
}

func (r *Receive) check() error {
	if n := opt.Or(r.Max, 1); n < 1 || n > 10 {
		return InvalidParameter("MaxNumberOfMessages", n, "Must be between 1 and 10, if provided.")
	}
	return cmp.Or(CheckRange("WaitTimeSeconds", r.Wait, settings[WaitTime].most),
		CheckRange(visibility, r.Visibility, settings[visibility].most),
		checkToken("ReceiveRequestAttemptId", r.Attempt))
}

// Receive returns messages, and may wait for them. After a wait it authorizes the caller again.
func (s *Service) Receive(ctx context.Context, who iam.Principal, q *Queue, r Receive) ([]Incoming, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	name, parked := s.ARN(q.Ref), false
	messages, err := s.Spools.Poll(ctx, spool.Poll{
		ARN: name, Wait: seconds(opt.Or(r.Wait, q.Number(WaitTime))),
		Park: func() <-chan struct{} { parked = true; return r.Caller.Park() },
		Receive: func() (_ *spool.Response, err error) {
			if parked {
				parked = false
				if !r.Caller.Unpark(ctx) {
					// A nil response ends the poll without messages.
					return nil, nil
				}
				if q, err = s.Find(ctx, name); err != nil {
					return nil, err
				}
				if err := s.authorize(ctx, who, "sqs:ReceiveMessage", q); err != nil {
					return nil, err
				}
			}
			return s.receiveOnce(ctx, who, q, &r)
		},
	})
	if err != nil {
		return nil, err
	}
	if len(messages) == 0 {
		s.count(q, "NumberOfEmptyReceives", 1)
		return nil, nil
	}
	s.count(q, "NumberOfMessagesReceived", len(messages))
	return s.open(ctx, who, q, messages)
}

func (s *Service) receiveOnce(ctx context.Context, who iam.Principal, q *Queue, r *Receive) (*spool.Response, error) {
	spec := s.spec(q)
	// A caller who could not read the messages must not hide them, or turn them into dead letters.
	if _, err := s.cipher.Key(ctx, who, "kms:Decrypt", spec.ARN, q.Settings[masterKey]); err != nil {
		return nil, err
	}
	want := &spool.Receive{Max: opt.Or(r.Max, 1), Hide: seconds(opt.Or(r.Visibility, q.Number(visibility)))}
	if q.FIFO() {
		want.Attempt = opt.Value(r.Attempt)
	}
	if redrive := q.Redrive(); redrive.Target != "" {
		target, err := s.Find(ctx, redrive.Target)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		if target != nil && target.takesDeadLetters(spec.ARN) {
			want.DeadLetters = new(s.spec(target))
			want.MaxReceives, _ = redrive.MaxReceives.Int64() // already validated by apply
		}
	}
	return s.Spools.Do(ctx, &spool.Request{Spec: spec, Receive: want})
}

// open decrypts messages, which may be encrypted under a KMS key that the queue used earlier. One that cannot be read
// is omitted, with the rest of its FIFO group. That is an error only if no message remains.
func (s *Service) open(
	ctx context.Context, who iam.Principal, q *Queue, messages []spool.Message,
) (all []Incoming, failure error) {
	var blocked []string
	for _, m := range messages {
		c, key, err := s.cipher.Open(ctx, q.Account, m.Body)
		if err == nil {
			_, err = s.cipher.Key(ctx, who, "kms:Decrypt", s.ARN(q.Ref), key)
		}
		if err != nil || q.FIFO() && slices.Contains(blocked, m.Group) {
			failure, blocked = cmp.Or(failure, err), append(blocked, m.Group)
			continue
		}
		c.System["SentTimestamp"] = strconv.FormatInt(m.Sent, 10)
		c.System["ApproximateFirstReceiveTimestamp"] = strconv.FormatInt(m.FirstReceived, 10)
		c.System["ApproximateReceiveCount"] = strconv.FormatInt(m.Receives, 10)
		c.System["MessageGroupId"], c.System["DeadLetterQueueSourceArn"] = m.Group, m.Origin
		c.System["SequenceNumber"] = q.SequenceNumber(m)
		all = append(all, Incoming{c, m.ID.String(), q.handle(m.Receipt)})
	}
	if all == nil {
		return nil, failure
	}
	return all, nil
}

// SequenceNumber returns a message's SequenceNumber attribute, or "" unless the queue or topic is FIFO.
func (r Ref) SequenceNumber(m spool.Message) string {
	if !r.FIFO() {
		return ""
	}
	return strconv.FormatInt(m.Number, 10)
}

// handle encodes r as a receipt handle, with a checksum that ties it to the queue. The receipt's nonce keeps others
// from guessing it.
func (q *Queue) handle(r spool.Receipt) string {
	b, _ := binary.Append(nil, binary.BigEndian, []int64{r.Number, r.Nonce, r.Receives}) // the size is fixed
	sum := crc32.ChecksumIEEE(append([]byte(q.Account+q.Name), b...))
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, sum))
}

// Change deletes a received message, or sets its visibility timeout if Visibility is not nil.
type Change struct {
	Handle     string
	Visibility *int
}

func (q *Queue) parseChange(c Change) (spool.Change, error) {
	parsed := spool.Change{Delete: c.Visibility == nil, Hide: seconds(opt.Value(c.Visibility))}
	b, _ := base64.StdEncoding.DecodeString(c.Handle) // a bad encoding fails the comparison below
	if _, err := binary.Decode(b, binary.BigEndian, &parsed.Receipt); err != nil ||
		q.handle(parsed.Receipt) != c.Handle {
		return parsed, errs.New(errs.Invalid, "ReceiptHandleIsInvalid",
			`The input receipt handle "%s" is not a valid receipt handle.`, errs.Clip(c.Handle))
	}
	return parsed, CheckRange(visibility, c.Visibility, settings[visibility].most)
}

// Change applies changes in one commit, and returns an error or nil for each.
func (s *Service) Change(ctx context.Context, q *Queue, changes ...Change) (refusals []error, _ error) {
	r := &spool.Request{Spec: s.spec(q)}
	var valid []int
	for i, c := range changes {
		parsed, err := q.parseChange(c)
		refusals = append(refusals, err)
		if err == nil {
			r.Change, valid = append(r.Change, parsed), append(valid, i)
		}
	}
	out, err := s.Spools.Do(ctx, r)
	if err != nil {
		return nil, err
	}
	for n, i := range valid {
		switch c, outcome := changes[i], out.Outcomes[n]; {
		case outcome == spool.Outdated:
			refusals[i] = InvalidParameter("ReceiptHandle", c.Handle, "The receipt handle has expired.")
		// Deleting a message that is already gone succeeds.
		case c.Visibility == nil:
			s.count(q, "NumberOfMessagesDeleted", 1)
		case outcome == spool.Missing:
			refusals[i] = InvalidParameter("ReceiptHandle", c.Handle,
				"Message does not exist or is not available for visibility timeout change.")
		case outcome == spool.TooLong:
			refusals[i] = InvalidParameter(visibility, *c.Visibility,
				"Total VisibilityTimeout for the message is beyond the limit [43200 seconds]")
		}
	}
	return refusals, nil
}

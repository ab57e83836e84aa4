package queue

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
)

// Outgoing is a message that is to be sent or published.
type Outgoing struct {
	Content
	Group, Deduplication *string
	Delay                *int // seconds
}

// Identify returns a spool.Outgoing with m's group and, if fifo is set, its deduplication key, which defaults to the
// SHA-256 of the body. perGroup scopes deduplication to the message group. The caller fills in the body.
func (m *Outgoing) Identify(fifo, perGroup bool) spool.Outgoing {
	o := spool.Outgoing{Group: opt.Value(m.Group)}
	if m.System == nil {
		m.System = map[string]string{}
	}
	if !fifo {
		return o
	}
	if o.Key = opt.Value(m.Deduplication); o.Key == "" {
		o.Key = fmt.Sprintf("%x", sha256.Sum256([]byte(m.Body)))
	}
	m.System["MessageDeduplicationId"] = o.Key
	if perGroup {
		// Neither ID can contain a space, so the key is unambiguous.
		o.Key += " " + o.Group
	}
	return o
}

// IsToken reports whether id is nil or a valid MessageGroupId, MessageDeduplicationId or ReceiveRequestAttemptId.
func IsToken(id *string) bool {
	return id == nil ||
		*id != "" && len(*id) <= 128 && !strings.ContainsFunc(*id, func(c rune) bool { return c <= ' ' || c > '~' })
}

// IsEntryID reports whether id is a valid batch entry ID or AddPermission label.
func IsEntryID(id string) bool {
	return len(id) <= 80 && validName.MatchString(id) && !strings.Contains(id, ".")
}

func checkToken(name string, id *string) error {
	if IsToken(id) {
		return nil
	}
	return InvalidParameter(name, *id,
		name+" can only include alphanumeric and punctuation characters. 1 to 128 in length.")
}

// CheckRange returns an error if a parameter is present and outside the range [0, most].
func CheckRange(name string, n *int, most int) error {
	if n != nil && (*n < 0 || *n > most) {
		return InvalidParameter(name, *n, fmt.Sprintf("Must be >= 0 and <= %d, if provided.", most))
	}
	return nil
}

// Missing returns the error for a parameter that a request lacks.
func Missing(name string) error {
	return errs.New(errs.Invalid, "MissingParameter", "The request must contain the parameter %s.", name)
}

// CheckOrdering returns an error if a message lacks the group ID or deduplication ID that a FIFO queue requires.
func (q *Queue) CheckOrdering(m *Outgoing) error {
	switch {
	case !q.FIFO():
	case m.Group == nil:
		return Missing("MessageGroupId")
	case m.Deduplication == nil && q.Setting(byContent) != "true":
		return Invalid("The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId " +
			"provided explicitly")
	}
	return nil
}

// isText reports whether XML allows all characters of a text.
func isText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(c rune) bool {
		return c < ' ' && c != '\t' && c != '\n' && c != '\r' || c == 0xFFFE || c == 0xFFFF
	})
}

// Check validates a message for a queue. Errors never include message content, except for names.
func (q *Queue) Check(m *Outgoing) error {
	const otherType = "The request include parameter that is not valid for this queue type."
	switch {
	case m.Body == "":
		return Missing("MessageBody")
	case m.Size() > q.Number(maxSize):
		return Invalid("One or more parameters are invalid. Reason: Message must be shorter than %d bytes.",
			q.Number(maxSize))
	case !isText(m.Body):
		return errs.New(errs.Invalid, "InvalidMessageContents", "Invalid characters found. Valid unicode characters "+
			"are #x9 | #xA | #xD | #x20 to #xD7FF | #xE000 to #xFFFD | #x10000 to #x10FFFF")
	case q.FIFO() && opt.Value(m.Delay) != 0:
		return InvalidParameter(delay, *m.Delay, otherType)
	case !q.FIFO() && m.Deduplication != nil:
		return InvalidParameter("MessageDeduplicationId", *m.Deduplication, otherType)
	case len(m.Attributes) > 10:
		return Invalid("Number of message attributes [%d] exceeds the allowed maximum [10].", len(m.Attributes))
	}
	for name, a := range m.Attributes {
		if err := a.check(name); err != nil {
			return err
		}
	}
	return cmp.Or(checkToken("MessageGroupId", m.Group), checkToken("MessageDeduplicationId", m.Deduplication),
		CheckRange(delay, m.Delay, settings[delay].most), q.CheckOrdering(m))
}

var (
	attributeName = regexp.MustCompile(`^[\pL\pN_-]+(\.[\pL\pN_-]+)*$`)
	number        = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d{1,3})?$`)
)

// IsNumber reports whether the value is valid for the type Number.
func (a Attribute) IsNumber() bool { return len(a.Value) <= 256 && number.MatchString(a.Value) }

func (a Attribute) check(name string) error {
	switch lower, kind := strings.ToLower(name), a.Kind(); {
	case len(name) > 256 || !attributeName.MatchString(name):
		return Invalid("Message (user) attribute name '%s' is invalid. It can have up to 256 letters, digits, hyphens "+
			"and underscores, with single dots between them.", errs.Clip(name))
	case strings.HasPrefix(lower, "aws.") || strings.HasPrefix(lower, "amazon."):
		return Invalid("Message (user) attribute names starting with 'AWS.' or 'Amazon.' are reserved.")
	case kind != "String" && kind != "Number" && kind != "Binary" || len(a.Type) > 256 || !isText(a.Type):
		return Invalid("The type of message (user) attribute '%s' is invalid. You must use only the following "+
			"supported type prefixes: Binary, Number, String.", name)
	case a.Value == "":
		return Invalid("Message (user) attribute '%s' must contain a non-empty value of type '%s'.", name, kind)
	case kind == "Number" && !a.IsNumber():
		return Invalid("Can't cast the value of message (user) attribute '%s' to a number.", name)
	case kind == "String" && !isText(a.Value):
		return Invalid("Message (user) attribute '%s' contains invalid characters.", name)
	}
	return nil
}

// Send adds messages that have passed [Queue.Check], all or none.
func (s *Service) Send(ctx context.Context, who iam.Principal, q *Queue, all ...*Outgoing) ([]spool.Message, error) {
	r := &spool.Request{Spec: s.spec(q), Send: &spool.Send{Limit: s.Tables.Quotas.Limit(q.Account, bytesQuota)}}
	key, err := s.cipher.Key(ctx, who, "kms:GenerateDataKey", r.ARN, q.Settings[masterKey])
	if err != nil || len(all) == 0 {
		return nil, err
	}
	for _, m := range all {
		o := m.Identify(q.FIFO(), q.Setting(deduplicationScope) == "messageGroup")
		o.Delay = seconds(q.Number(delay))
		if m.Delay != nil && !q.FIFO() {
			o.Delay = seconds(*m.Delay)
		}
		m.System["SenderId"] = who.UserID
		if o.Body, err = s.cipher.Seal(ctx, q.Account, key, &m.Content); err != nil {
			return nil, err
		}
		r.Send.Messages = append(r.Send.Messages, o)
	}
	out, err := s.Spools.Do(ctx, r)
	if err != nil {
		return nil, err
	}
	if out.Full {
		return nil, s.Tables.Quotas.Exceeded(q.Account, bytesQuota)
	}
	for i, m := range out.Messages {
		if m.Duplicate {
			s.count(q, "NumberOfDeduplicatedSentMessages", 1)
			continue
		}
		s.count(q, "NumberOfMessagesSent", 1)
		s.tally.Add(q.Account, q.Name, "SentMessageSize", "Bytes", all[i].Size())
	}
	return out.Messages, nil
}

// Deliver sends a message of another service to the queue with an ARN, if the policies allow that.
func (s *Service) Deliver(ctx context.Context, who iam.Principal, to string, m *Outgoing) error {
	q, err := s.Find(ctx, to)
	if err == nil {
		err = cmp.Or(s.authorize(ctx, who, "sqs:SendMessage", q), q.Check(m))
	}
	if err == nil {
		_, err = s.Send(ctx, who, q, m)
	}
	return err
}

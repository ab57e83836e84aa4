package queue

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
)

// The attribute names.
const (
	WaitTime = "ReceiveMessageWaitTimeSeconds"

	delay              = "DelaySeconds"
	maxSize            = "MaximumMessageSize"
	retention          = "MessageRetentionPeriod"
	visibility         = "VisibilityTimeout"
	fifoQueue          = "FifoQueue"
	byContent          = "ContentBasedDeduplication"
	deduplicationScope = "DeduplicationScope"
	throughputLimit    = "FifoThroughputLimit"
	masterKey          = "KmsMasterKeyId"
	keyReuse           = "KmsDataKeyReusePeriodSeconds"
	managedKey         = "SqsManagedSseEnabled"
	redrivePolicy      = "RedrivePolicy"
	redriveAllowPolicy = "RedriveAllowPolicy"
)

// MaxMessage is the most bytes that a message or a batch can have.
const MaxMessage = 1 << 20

// setting describes an attribute that can be set: a number within bounds, one of some values, or else a text.
type setting struct {
	byDefault   string
	least, most int
	values      []string
	fifo        bool // only FIFO queues have it
}

var (
	booleans = []string{"true", "false"}
	settings = map[string]setting{
		delay:              {byDefault: "0", most: 900},
		maxSize:            {byDefault: "1048576", least: 1024, most: MaxMessage},
		retention:          {byDefault: "345600", least: 60, most: 14 * 86400},
		WaitTime:           {byDefault: "0", most: 20},
		visibility:         {byDefault: "30", most: 43200},
		keyReuse:           {byDefault: "300", least: 60, most: 86400},
		managedKey:         {byDefault: "true", values: booleans},
		fifoQueue:          {byDefault: "true", values: booleans, fifo: true},
		byContent:          {byDefault: "false", values: booleans, fifo: true},
		deduplicationScope: {byDefault: "queue", values: []string{"queue", "messageGroup"}, fifo: true},
		throughputLimit:    {byDefault: "perQueue", values: []string{"perQueue", "perMessageGroupId"}, fifo: true},
		masterKey:          {}, redrivePolicy: {}, redriveAllowPolicy: {}, "Policy": {},
	}
)

// Setting returns the value of a settable attribute, or its default.
func (q *Queue) Setting(name string) string {
	if name == "Policy" {
		return q.Policy.Text
	}
	return cmp.Or(q.Settings[name], settings[name].byDefault)
}

// Number returns a numeric attribute.
func (q *Queue) Number(name string) int {
	n, _ := strconv.Atoi(q.Setting(name)) // already validated by apply
	return n
}

func invalidName(format string, args ...any) error {
	return errs.New(errs.Invalid, "InvalidAttributeName", format, args...)
}

func invalidAttribute(name, reason string) error {
	return errs.New(errs.Invalid, "InvalidAttributeValue", "Invalid value for the parameter %s.%s", name, reason)
}

// apply validates the given attributes and sets them on q.
func (s *Service) apply(ctx context.Context, tx table.Tx, q *Queue, given map[string]string) error {
	// Unlike maps.Clone, this never returns a nil map.
	q.Settings, q.Modified = maps.Collect(maps.All(q.Settings)), time.Now().Unix()
	for _, name := range slices.Sorted(maps.Keys(given)) {
		value, err := q.normalize(name, given[name])
		switch {
		case err != nil:
		case name == "Policy":
			if q.Policy, err = NewPolicy(ctx, s.IAM, value); errors.Is(err, policy.ErrMalformed) {
				err = invalidAttribute(name, " Reason: "+errs.Clip(err.Error()))
			}
			// The policy is stored in q.Policy, not in Settings.
			value = ""
		case name == redrivePolicy && value != "":
			value, err = s.checkRedrive(tx, q, value)
		case name == redriveAllowPolicy && value != "":
			value, err = checkRedriveAllow(value)
		}
		if err != nil {
			return err
		}
		q.Settings[name] = value
		if value == settings[name].byDefault {
			delete(q.Settings, name)
		}
	}
	switch managed := strings.EqualFold(given[managedKey], "true"); {
	case managed && given[masterKey] != "":
		return invalidName("You can use one type of server-side encryption (SSE) at one time. You can either enable " +
			"KMS SSE or SQS SSE.")
	case managed:
		delete(q.Settings, masterKey)
	case given[masterKey] != "":
		q.Settings[managedKey] = "false"
	}
	return nil
}

// normalize validates an attribute's name and value, and returns the value in canonical form.
func (q *Queue) normalize(name, value string) (string, error) {
	d, known := settings[name]
	n, notNumber := strconv.Atoi(value)
	i := slices.IndexFunc(d.values, func(v string) bool { return strings.EqualFold(v, value) })
	switch {
	case !q.FIFO() && (name == deduplicationScope || name == throughputLimit):
		return "", invalidName("You can specify the %s only when FifoQueue is set to true.", name)
	case !known, d.fifo && !q.FIFO():
		return "", invalidName("Unknown Attribute %s.", errs.Clip(name))
	// Index 0 is "true", the only value that a FIFO queue accepts.
	case name == fifoQueue && i != 0:
		return "", invalidAttribute(name, " Reason: Modifying queue type is not supported.")
	case i >= 0:
		return d.values[i], nil
	case d.most > 0 && notNumber == nil && n >= d.least && n <= d.most:
		return strconv.Itoa(n), nil
	// Only numbers and enumerations have defaults, and their valid values were accepted above.
	case d.byDefault != "", name != "Policy" && len(value) > 2048:
		return "", invalidAttribute(name, "")
	}
	return value, nil
}

// Attributes returns the attributes with the given names, of which one may be All.
func (s *Service) Attributes(ctx context.Context, q *Queue, names []string) (map[string]string, error) {
	const count = "ApproximateNumberOfMessages"
	var depth spool.Depth
	if slices.ContainsFunc(names, func(name string) bool { return name == "All" || strings.HasPrefix(name, count) }) {
		// A sweep also returns the queue's depth.
		out, err := s.Spools.Do(ctx, &spool.Request{Spec: s.spec(q), Sweep: true})
		if err != nil {
			return nil, err
		}
		depth = out.Depth
	}
	all := map[string]string{
		"QueueArn": s.ARN(q.Ref), "CreatedTimestamp": fmt.Sprint(q.Created), count: fmt.Sprint(depth.Visible),
		"LastModifiedTimestamp": fmt.Sprint(q.Modified), count + "NotVisible": fmt.Sprint(depth.InFlight),
		count + "Delayed": fmt.Sprint(depth.Delayed),
	}
	for name, d := range settings {
		if q.FIFO() || !d.fifo {
			all[name] = q.Setting(name)
		}
	}
	if all[masterKey] == "" {
		all[keyReuse] = ""
	}
	for _, name := range names {
		if _, known := all[name]; !known && name != "All" {
			return nil, invalidName("Unknown Attribute %s.", errs.Clip(name))
		}
	}
	maps.DeleteFunc(all, func(name, value string) bool {
		return value == "" || !slices.Contains(names, name) && !slices.Contains(names, "All")
	})
	return all, nil
}

// Redrive is the attribute RedrivePolicy.
type Redrive struct {
	Target      string      `json:"deadLetterTargetArn"`
	MaxReceives json.Number `json:"maxReceiveCount"`
}

// Redrive returns the queue's redrive policy. Target is empty if there is no dead-letter queue.
func (q *Queue) Redrive() (r Redrive) {
	if text := q.Settings[redrivePolicy]; text != "" {
		_ = json.Unmarshal([]byte(text), &r) // already validated by apply
	}
	return r
}

// DecodeStrictly decodes a JSON document that has no unknown member.
func DecodeStrictly(text string, into any) bool {
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	return json.Valid([]byte(text)) && d.Decode(into) == nil
}

func (s *Service) checkRedrive(tx table.Tx, q *Queue, text string) (string, error) {
	var r Redrive
	valid := DecodeStrictly(text, &r)
	n, _ := r.MaxReceives.Int64()
	ref, _ := s.ParseARN(r.Target)
	target, err := Load(tx, ref.Name)
	var reason string
	switch {
	case err != nil:
		return "", err
	case !valid:
		reason = "Redrive policy is not a valid JSON map of deadLetterTargetArn and maxReceiveCount."
	case n < 1 || n > 1000:
		reason = "Invalid value for maxReceiveCount: valid values are from 1 to 1000 both inclusive."
	case ref.Account != q.Account || ref == q.Ref:
		reason = "Invalid value for deadLetterTargetArn."
	case target == nil:
		reason = "Dead letter target does not exist."
	case target.FIFO() != q.FIFO():
		reason = "Dead-letter queue must be same type of queue as the source."
	case !target.takesDeadLetters(s.ARN(q.Ref)):
		reason = "The RedriveAllowPolicy of the dead-letter queue does not allow this queue."
	default:
		normal, err := json.Marshal(r)
		return string(normal), err
	}
	return "", InvalidParameter(redrivePolicy, text, reason)
}

type redriveAllow struct {
	Permission string   `json:"redrivePermission"`
	Sources    []string `json:"sourceQueueArns,omitempty"`
}

func checkRedriveAllow(text string) (string, error) {
	var a redriveAllow
	if !DecodeStrictly(text, &a) || !slices.Contains([]string{"allowAll", "denyAll", "byQueue"}, a.Permission) ||
		len(a.Sources) > 10 || (len(a.Sources) > 0) != (a.Permission == "byQueue") {
		return "", InvalidParameter(redriveAllowPolicy, text,
			"redrivePermission must be allowAll, denyAll, or byQueue with 1 to 10 sourceQueueArns.")
	}
	normal, err := json.Marshal(a)
	return string(normal), err
}

func (q *Queue) takesDeadLetters(source string) bool {
	var a redriveAllow
	text := q.Settings[redriveAllowPolicy]
	return text == "" || DecodeStrictly(text, &a) && (a.Permission == "allowAll" || slices.Contains(a.Sources, source))
}

package bucketconfig

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// maxNotifications is the maximum number of notification targets of a bucket.
const maxNotifications = 100

// Notifications is the notification configuration of a bucket.
type Notifications struct {
	Targets []NotificationTarget
}

// The target kinds in S3. Only their names differ.
const (
	NotifyQueue    = "Queue"
	NotifyTopic    = "Topic"
	NotifyFunction = "CloudFunction"
)

// NotificationTarget is a target and the events that it receives.
type NotificationTarget struct {
	ID     string
	Kind   string // NotifyQueue, …
	ARN    string
	Events []string
	Prefix *string `json:",omitempty"`
	Suffix *string `json:",omitempty"`

	events eventSet
}

// Covers reports whether the target receives an event of a key.
func (t *NotificationTarget) Covers(e Event, key string) bool {
	return t.events.has(e) && (t.Prefix == nil || strings.HasPrefix(key, *t.Prefix)) &&
		(t.Suffix == nil || strings.HasSuffix(key, *t.Suffix))
}

// overlaps reports whether there can be a key that both targets cover.
func (t *NotificationTarget) overlaps(u *NotificationTarget) bool {
	text := func(p *string) string {
		if p == nil {
			return ""
		}
		return *p
	}
	p, q := text(t.Prefix), text(u.Prefix)
	x, y := text(t.Suffix), text(u.Suffix)
	return (strings.HasPrefix(p, q) || strings.HasPrefix(q, p)) && (strings.HasSuffix(x, y) || strings.HasSuffix(y, x))
}

// ParseNotifications parses a stored configuration.
func ParseNotifications(data []byte) (*Notifications, error) {
	n := &Notifications{}
	if err := json.Unmarshal(data, n); err != nil {
		return nil, err
	}
	for i := range n.Targets {
		for _, name := range n.Targets[i].Events {
			set, ok := parseEvent(name)
			if !ok {
				return nil, fmt.Errorf("bucketconfig: event %q", name)
			}
			n.Targets[i].events |= set
		}
	}
	return n, nil
}

// Validate checks a configuration. It sets missing IDs of targets.
func (n *Notifications) Validate() error {
	if len(n.Targets) > maxNotifications {
		return errs.New(errs.Invalid, InvalidArgument, "A bucket can have %d notification configurations at most",
			maxNotifications)
	}
	ids := map[string]bool{}
	for i := range n.Targets {
		t := &n.Targets[i]
		if !isARN(t.ARN) {
			return Argument(t.Kind, t.ARN, "The ARN could not be parsed")
		}
		if t.ID == "" {
			t.ID = NewRuleID()
		}
		if len(t.ID) > maxRuleID {
			return Argument("Id", t.ID, "ID length should not exceed allowed limit of %d", maxRuleID)
		}
		if ids[t.ID] {
			return Argument("Id", t.ID, "Same ID used for multiple configurations. IDs must be unique")
		}
		ids[t.ID] = true
		if len(t.Events) == 0 {
			return Malformed()
		}
		t.events = 0
		for _, name := range t.Events {
			set, ok := parseEvent(name)
			if !ok {
				return Argument("Event", name, "The event is not supported for notifications")
			}
			t.events |= set
		}
		for j := range n.Targets[:i] {
			if u := &n.Targets[j]; u.events&t.events != 0 && u.overlaps(t) {
				return errs.New(errs.Invalid, InvalidArgument, "Configurations overlap. "+
					"Configurations on the same bucket cannot share a common event type with overlapping prefixes "+
					"and suffixes.")
			}
		}
	}
	return nil
}

// isARN reports whether s has the six parts of an ARN, and the last one is not empty.
func isARN(s string) bool {
	parts := strings.SplitN(s, ":", 6)
	return len(parts) == 6 && parts[0] == "arn" && parts[1] != "" && parts[2] != "" && parts[5] != "" && len(s) <= 512
}

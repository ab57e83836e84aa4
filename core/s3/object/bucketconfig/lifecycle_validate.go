package bucketconfig

import (
	"crypto/rand"
	"encoding/base64"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
)

// Limits of lifecycle rules, from the Amazon S3 API reference.
const (
	maxKeep        = 100
	minIADays      = 30 // minimum age of objects for a transition to an infrequent access class
	maxTransitions = 10
)

// Validate checks a configuration. It sets missing IDs of rules, and the minimum size for transitions if there is none.
func (c *Lifecycle) Validate(minimum string) error {
	switch c.MinimumSize {
	case "":
		c.MinimumSize = minimum
	case TransitionAll128K, TransitionVaries:
	default:
		return invalidRequest("Invalid TransitionDefaultMinimumObjectSize found: %s", c.MinimumSize)
	}
	if len(c.Rules) == 0 || len(c.Rules) > maxLifecycleRules {
		return Malformed()
	}
	ids := map[string]bool{}
	for i := range c.Rules {
		r := &c.Rules[i]
		if len(r.ID) > maxRuleID {
			return Argument("ID", r.ID, "ID length should not exceed allowed limit of %d", maxRuleID)
		}
		if r.ID == "" {
			var id [36]byte
			rand.Read(id[:]) // never returns an error
			r.ID = base64.RawURLEncoding.EncodeToString(id[:])
		}
		if ids[r.ID] {
			return Argument("ID", r.ID, "Rule ID must be unique. Found same ID for more than one rule")
		}
		ids[r.ID] = true
		if err := r.validate(); err != nil {
			return err
		}
	}
	return nil
}

func (r *LifecycleRule) validate() error {
	// A rule needs exactly one of Prefix and Filter.
	if (r.Prefix == nil) == (r.Filter == nil) {
		return Malformed()
	}
	if r.Filter != nil {
		if err := r.Filter.validate(); err != nil {
			return err
		}
	}
	if len(r.prefix()) > maxPrefix {
		return invalidRequest("The maximum size of a prefix is %d", maxPrefix)
	}
	if r.Expiration == nil && r.Noncurrent == nil && r.AbortDays == nil &&
		len(r.Transitions)+len(r.NoncurrentTransitions) == 0 {
		return invalidRequest("At least one action needs to be specified in a rule")
	}
	tagged := r.Filter != nil && len(r.Filter.Tags) > 0
	if e := r.Expiration; e != nil {
		if err := e.validate(tagged); err != nil {
			return err
		}
	}
	if n := r.Noncurrent; n != nil {
		if n.Days < 1 {
			return Argument("NoncurrentDays", n.Days,
				"'NoncurrentDays' for NoncurrentVersionExpiration action must be a positive integer")
		}
		if err := checkKeep(n.Keep); err != nil {
			return err
		}
	}
	if r.AbortDays != nil {
		if tagged {
			return invalidRequest("AbortIncompleteMultipartUpload cannot be specified with Tags.")
		}
		if r.sized() {
			return invalidRequest("AbortIncompleteMultipartUpload cannot be specified with ObjectSize.")
		}
		if *r.AbortDays < 1 {
			return Argument("DaysAfterInitiation", *r.AbortDays,
				"'DaysAfterInitiation' for AbortIncompleteMultipartUpload action must be a positive integer")
		}
	}
	if err := r.validateTransitions(); err != nil {
		return err
	}
	return r.validateNoncurrentTransitions()
}

func (e *Expiration) validate(tagged bool) error {
	n := 0
	for _, present := range [...]bool{e.Days != nil, e.Date != nil, e.Markers != nil} {
		if present {
			n++
		}
	}
	switch {
	case n != 1:
		return Malformed()
	case e.Days != nil && *e.Days < 1:
		return Argument("Days", *e.Days, "'Days' for Expiration action must be a positive integer")
	case e.Markers != nil && tagged:
		return invalidRequest("ExpiredObjectDeleteMarker cannot be specified with Tags.")
	}
	return checkMidnight(e.Date)
}

func checkMidnight(t *time.Time) error {
	if t != nil && !t.Equal(t.Truncate(24*time.Hour)) {
		return Argument("Date", t.UTC().Format(time.RFC3339), "'Date' must be at midnight GMT")
	}
	return nil
}

func checkKeep(n *int) error {
	if n != nil && (*n < 1 || *n > maxKeep) {
		return Argument("NewerNoncurrentVersions", *n,
			"'NewerNoncurrentVersions' must be a positive integer and at most %d", maxKeep)
	}
	return nil
}

// checkTarget checks the storage class and the age of a transition. days is negative for a transition by date.
func checkTarget(action, class string, days int) error {
	n, err := storageclass.Parse(class)
	// Only classes colder than STANDARD are valid targets.
	if err != nil || storageclass.Order(n) < 1 {
		return Malformed()
	}
	if (class == "STANDARD_IA" || class == "ONEZONE_IA") && days >= 0 && days < minIADays {
		return Argument("Days", days, "'Days' in %s action must be greater than or equal to %d for storageClass '%s'",
			action, minIADays, class)
	}
	return nil
}

// minDaysInClass returns the minimum number of days that a version must stay in a class before a rule may move it to a
// colder one. Source: S3 User Guide, "Transitioning objects using Amazon S3 Lifecycle", considerations.
func minDaysInClass(class string) int {
	switch class {
	case "STANDARD_IA", "ONEZONE_IA":
		return 30
	case "GLACIER_IR", "GLACIER":
		return 90
	}
	return 0
}

// checkMinDays returns an error if two transitions of a rule leave a version in the warmer class for too short a time.
// Both classes must be valid. The message is the one that users of Terraform report from Amazon. For noncurrent
// versions no such error has been reported.
func (r *LifecycleRule) checkMinDays(t, u Transition) error {
	warm, _ := storageclass.Parse(t.Class)
	cold, _ := storageclass.Parse(u.Class)
	if storageclass.Order(warm) > storageclass.Order(cold) {
		t, u = u, t
	}
	var days int
	var field string
	var value any
	if u.Date != nil {
		days, field, value = int(u.Date.Sub(*t.Date)/(24*time.Hour)), "Date", u.Date.UTC().Format(time.RFC3339)
	} else {
		days, field, value = *u.Days-*t.Days, "Days", *u.Days
	}
	if n := minDaysInClass(t.Class); n > 0 && days < n {
		return Argument(field, value, "'%[1]s' in the 'Transition' action for StorageClass '%[2]s' for filter "+
			"'(prefix=%[3]s)' must be %[4]d days more than "+
			"'filter '(prefix=%[3]s)'' in the 'Transition' action for StorageClass '%[5]s'", field, u.Class, r.prefix(),
			n, t.Class)
	}
	return nil
}

func (r *LifecycleRule) validateTransitions() error {
	if len(r.Transitions) > maxTransitions {
		return Malformed()
	}
	for i, t := range r.Transitions {
		if (t.Days == nil) == (t.Date == nil) {
			return Malformed()
		}
		age := -1
		if t.Days != nil {
			if age = *t.Days; age < 0 {
				return Argument("Days", age, "'Days' in Transition action must be nonnegative")
			}
		}
		if err := checkMidnight(t.Date); err != nil {
			return err
		}
		if err := checkTarget("Transition", t.Class, age); err != nil {
			return err
		}
		for _, u := range r.Transitions[:i] {
			if u.Class == t.Class {
				return invalidRequest("'StorageClass' must be different for 'Transition' actions in same 'Rule' with "+
					"prefix '%s'", r.prefix())
			}
			if (u.Days == nil) != (t.Days == nil) {
				return r.mixed()
			}
			if err := r.checkMinDays(u, t); err != nil {
				return err
			}
		}
		e := r.Expiration
		switch {
		case e == nil || e.Markers != nil:
		case (e.Days == nil) != (t.Days == nil):
			return r.mixed()
		case e.Days != nil && *e.Days <= age:
			return Argument("Days", *e.Days, "'Days' in the Expiration action for filter '(prefix=%s)' must be "+
				"greater than 'Days' in the Transition action", r.prefix())
		case e.Date != nil && !t.Date.Before(*e.Date):
			return Argument("Date", e.Date.UTC().Format(time.RFC3339), "'Date' in the Expiration action for filter "+
				"'(prefix=%s)' must be later than 'Date' in the Transition action", r.prefix())
		}
	}
	return nil
}

func (r *LifecycleRule) mixed() error {
	return invalidRequest("Found mixed 'Date' and 'Days' based Expiration and Transition actions in lifecycle rule "+
		"for prefix '%s'", r.prefix())
}

func (r *LifecycleRule) validateNoncurrentTransitions() error {
	if len(r.NoncurrentTransitions) > maxTransitions {
		return Malformed()
	}
	for i, t := range r.NoncurrentTransitions {
		if t.Days < 0 {
			return Argument("NoncurrentDays", t.Days,
				"'NoncurrentDays' in NoncurrentVersionTransition action must be nonnegative")
		}
		if err := checkKeep(t.Keep); err != nil {
			return err
		}
		if err := checkTarget("NoncurrentVersionTransition", t.Class, t.Days); err != nil {
			return err
		}
		for _, u := range r.NoncurrentTransitions[:i] {
			if u.Class == t.Class {
				return invalidRequest("'StorageClass' must be different for 'NoncurrentVersionTransition' actions in "+
					"same 'Rule' with prefix '%s'", r.prefix())
			}
		}
		if r.Noncurrent != nil && r.Noncurrent.Days <= t.Days {
			return Argument("NoncurrentDays", r.Noncurrent.Days, "'NoncurrentDays' in the "+
				"NoncurrentVersionExpiration action for filter '(prefix=%s)' must be greater than 'NoncurrentDays' "+
				"in the NoncurrentVersionTransition action", r.prefix())
		}
	}
	return nil
}

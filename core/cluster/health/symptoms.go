package health

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Sign is the kind of a symptom.
type Sign string

// The signs.
const (
	RequestsFail Sign = "requests-fail"
	RequestsHang Sign = "requests-hang"
	JobFails     Sign = "job-fails"
	QueueAges    Sign = "queue-ages"
	Quarantined  Sign = "quarantined"
	Suspended    Sign = "suspended"
)

// Symptom is a failure that a node has observed, whether or not a check knows why. No text of a symptom comes from a
// client. A symptom never makes a node unready: the other nodes would often show the same, and most requests may
// succeed.
type Symptom struct {
	Sign    Sign   `json:"sign"`
	Subject string `json:"subject,omitempty"` // names of operations, or the name of a job
	// number of requests, keys or queues; 0 for hangs that have just ended
	Count   int           `json:"count"`
	Age     time.Duration `json:"age"` // age of the first of them
	Cause   Cause         `json:"cause,omitempty"`
	Request string        `json:"request,omitempty"` // id of the last request that has failed
	Account string        `json:"account,omitempty"` // account of quarantined or suspended work
	Item    string        `json:"item,omitempty"`    // ID of the quarantined item; Count has its crashes
}

// Cause identifies a class of errors; "" if the class is not known. The text of an error may quote a tenant, and so
// stays in the log.
type Cause string

// diagnosis describes a Cause.
type diagnosis struct {
	cause     Cause
	what, fix string
	errors    []error
}

// diagnoses returns the known causes, the most specific first.
func diagnoses() []diagnosis {
	const devices = "aureole ring shows the devices"
	return []diagnosis{
		{"space", "no space is left", "delete objects, or add a disk with aureole ring add",
			[]error{kv.ErrNoSpace, blob.ErrNoSpace, blobpool.ErrNoSpace, syscall.ENOSPC, syscall.EDQUOT}},
		{"files", "too many files are open", "raise the limit of open files, and restart",
			[]error{syscall.EMFILE, syscall.ENFILE}},
		{"hang", "a disk hangs", devices, []error{blob.ErrHung}},
		{"disk", "a disk fails", devices, []error{blob.ErrFailed, kv.ErrFailed, syscall.EIO, syscall.EROFS}},
		{"devices", "too few devices work", devices, []error{blobpool.ErrUnavailable}},
		{"damage", "stored data is damaged or missing", "run aureole admin scrub",
			[]error{blobpool.ErrCorrupt, blobpool.ErrNotFound}},
		{"store", "the store or the index does not respond", "see aureole cluster status",
			[]error{kv.ErrUnavailable, kv.ErrUnknownOutcome}},
		{"region", "the paired region is unavailable", "see aureole region status", []error{region.ErrUnavailable}},
		{"timeout", "a call takes too long", "look at the load, the disks and the network",
			[]error{context.DeadlineExceeded}},
		{"network", "another machine cannot be reached",
			"see aureole cluster status and aureole admin target list", nil},
	}
}

// CauseOf returns the class of an error, which may be nil.
func CauseOf(err error) Cause {
	for _, d := range diagnoses() {
		if slices.ContainsFunc(d.errors, func(known error) bool { return errors.Is(err, known) }) {
			return d.cause
		}
	}
	if _, ok := errors.AsType[*net.OpError](err); ok {
		return "network"
	}
	return map[errs.Kind]Cause{errs.NoSpace: "space", errs.Corrupt: "damage"}[errs.KindOf(err)]
}

// symptoms reports observed symptoms. It runs after the checks, whose problems are the likely causes.
func (a *assessment) symptoms() {
	first := ""
	if len(a.Problems) > 0 {
		first = "solve the problems above; "
	}
	suspended := map[string]bool{} // all nodes report the same accounts
	for _, id := range slices.Sorted(maps.Keys(a.Reports)) {
		where := ""
		if a.Roster != nil {
			where = " on node " + a.name(id)
		}
		for _, s := range a.Reports[id].Symptoms {
			if s.Sign == Suspended {
				suspended[s.Account] = true
			} else {
				a.symptom(s, where, first)
			}
		}
	}
	for _, account := range slices.Sorted(maps.Keys(suspended)) {
		a.add(KindJob, "have its owner run aureole admin recovery review, and then release",
			"background work of account %s is suspended after a compromise", account)
	}
	if a.Records.Unreadable != "" && a.Unreadable == "" {
		a.add(KindStore, first+"look at the disk of the store, and at the load",
			"the records of hosts and instances cannot be read (%s)", a.Records.Unreadable)
	}
	for _, what := range a.Records.Instances {
		a.add(KindInstance, `see the log of its host, and "aws ec2 get-console-output"`, "%s", what)
	}
}

func (a *assessment) symptom(s Symptom, where, fix string) {
	const slow = "look whether a disk hangs (aureole ring, dmesg), and at the load and the network"
	because, age := "", max(s.Age.Round(time.Second), time.Second)
	for _, d := range diagnoses() {
		if d.cause == s.Cause {
			because, fix = " because "+d.what, fix+d.fix+"; "
		}
	}
	switch s.Subject {
	case "replication":
		fix += "see aureole admin replication status; "
	case "paired-region", "shared-accounts":
		fix += "see aureole region status; "
	}
	switch {
	case s.Sign == RequestsFail:
		a.add(KindRequests, fix+"search the log"+where+" for "+s.Request,
			"requests have failed%s%s (%d in the last %v: %s)", where, because, s.Count, age, s.Subject)
	case s.Sign == RequestsHang && s.Count == 0:
		a.add(KindRequests, fix+slow, "requests have hung%s in the last minute", where)
	case s.Sign == RequestsHang:
		a.add(KindRequests, fix+slow, "requests hang%s (%d, for up to %v)", where, s.Count, age)
	case s.Sign == JobFails:
		a.add(KindJob, fix+"the log"+where+" has the errors",
			"the job %s keeps failing%s%s (for %v; items: %d)", s.Subject, where, because, age, s.Count)
	case s.Sign == Quarantined:
		fix = "see aureole admin quarantine list" + where + "; to retry now, run aureole admin quarantine release "
		a.add(KindJob, fix+s.Item,
			"item %s of the job %s, of account %s, is quarantined%s because it was running during %d crashes",
			s.Item, s.Subject, s.Account, where, s.Count)
	case s.Sign == QueueAges:
		a.add(KindQueue, fix+"look at the log"+where+", the devices (aureole ring) and the targets "+
			"(aureole admin target list)", "work of the job %s has been waiting%s for %v", s.Subject, where, age)
	}
}

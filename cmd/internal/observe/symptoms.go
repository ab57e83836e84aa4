package observe

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster/health"
)

const (
	// symptomTTL is how long a failed or stalled request is reported as a symptom. Later successes do not clear it,
	// because the fault may affect only some objects or sizes.
	symptomTTL = 45 * time.Second
	// maxOperations is how many operations a symptom names.
	maxOperations = 5
)

// Symptoms tracks failed requests, stalled requests and failing background work for the health check. It is an
// awshttp.Observer, and is safe for concurrent use.
type Symptoms struct {
	Gate atomic.Pointer[controller.Gate] // nil until the node runs background work of tenants

	Stalls   func() httpd.Stalls
	Troubles func() []controller.FailingWork

	mu     sync.Mutex
	failed map[health.Cause]*failures
}

// failures is a series of failed requests with one cause.
type failures struct {
	first, last time.Time
	count       int
	operations  []string
	request     string // the id of the last one
}

// failedByServer reports whether a request has failed for a reason that its client can do nothing about.
func failedByServer(e *awshttp.Event) bool {
	switch {
	// The request succeeded as a whole, but an item of a batch may have failed.
	case e.Code == "":
		return e.PartErr != nil && errs.OfServer(e.PartErr)
	case e.Code == "InternalError", e.Code == "InternalFailure",
		e.Code == "ServiceUnavailable", e.Code == "Unavailable":
		return e.Err == nil || errs.OfServer(e.Err) // also after the status 200
	}
	return e.Status >= http.StatusInternalServerError && e.Status != http.StatusNotImplemented && errs.OfServer(e.Err)
}

// Observe implements awshttp.Observer.
func (s *Symptoms) Observe(e *awshttp.Event) {
	if !failedByServer(e) {
		return
	}
	cause, now := health.CauseOf(cmp.Or(e.PartErr, e.Err)), time.Now()
	operation := e.Service
	if name := e.Operation[strings.IndexByte(e.Operation, ':')+1:]; name != "Unknown" {
		operation += ":" + name
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed == nil {
		s.failed = map[health.Cause]*failures{}
	}
	f := s.failed[cause]
	if f == nil || now.Sub(f.last) > symptomTTL {
		f = &failures{first: now}
		s.failed[cause] = f
	}
	f.last, f.count, f.request = now, f.count+1, strings.Clone(e.RequestID)
	if len(f.operations) < maxOperations && !slices.Contains(f.operations, operation) {
		f.operations = append(f.operations, operation)
	}
}

// List returns the current symptoms. It does no I/O.
func (s *Symptoms) List() []health.Symptom {
	all := s.failures()
	if st := s.Stalls(); st.Count > 0 || !st.Ended.IsZero() && time.Since(st.Ended) <= symptomTTL {
		all = append(all, health.Symptom{Sign: health.RequestsHang, Count: st.Count, Age: st.Longest})
	}
	for _, t := range s.Troubles() {
		found := health.Symptom{Sign: health.QueueAges, Subject: t.Name, Count: t.Count, Age: t.Age}
		if t.Err != nil {
			found.Sign, found.Cause = health.JobFails, health.CauseOf(t.Err)
		}
		all = append(all, found)
	}
	return append(all, s.heldWork()...)
}

// maxHeldWork limits how many quarantined items, and how many accounts with suspended work, a node reports.
const maxHeldWork = 20

func (s *Symptoms) heldWork() (all []health.Symptom) {
	gate := s.Gate.Load()
	if gate == nil {
		return nil
	}
	items := gate.Quarantine.List()
	for _, i := range items[:min(len(items), maxHeldWork)] {
		all = append(all,
			health.Symptom{Sign: health.Quarantined, Subject: i.Job, Account: i.Account, Item: i.ID, Count: i.Crashes})
	}
	counts := map[string]int{}
	for work := range gate.Pauses.SuspendedWork() {
		counts[work.Account]++
	}
	for _, account := range slices.Sorted(maps.Keys(counts))[:min(len(counts), maxHeldWork)] {
		all = append(all, health.Symptom{Sign: health.Suspended, Account: account, Count: counts[account]})
	}
	return all
}

func (s *Symptoms) failures() (all []health.Symptom) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, cause := range slices.Sorted(maps.Keys(s.failed)) {
		if f := s.failed[cause]; time.Since(f.last) <= symptomTTL {
			all = append(all, health.Symptom{
				Sign: health.RequestsFail, Subject: strings.Join(f.operations, ", "), Count: f.count,
				Age: time.Since(f.first), Cause: cause, Request: f.request,
			})
		}
	}
	return all
}

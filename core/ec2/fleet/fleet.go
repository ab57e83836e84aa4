package fleet

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// maxEvents is the length of a fleet's history.
	maxEvents = 200
)

// Spec is the requested configuration of a fleet.
type Spec struct {
	launch.Plan
	Maintain              bool      // instances that are terminated are replaced
	ReplaceUnhealthy      bool      // instances that are stopped or fail their status checks are terminated
	KeepExcess            bool      // instances beyond the target are not terminated
	ValidFrom, ValidUntil time.Time // zero means no bound
	TerminateOnExpiry     bool
	// Description holds the original request, for the API layer to return. For a Spot request it uses the parameter
	// names of RequestSpotInstances.
	Description launch.Parameters
}

// configuration is the part of a fleet that is stored encrypted.
type configuration struct {
	Spec
	iam.Author
}

// Fleet is a group of instances with a target capacity.
type Fleet struct {
	configuration `json:"-"`
	Tags          tags.Set `json:"-"`

	ID, Account      string
	Created, Changed time.Time
	End              End      // empty while the fleet is active
	Terminating      bool     // the instances were terminated when the fleet ended
	Members          []Member // the instances that are not yet terminated, the oldest first
	Former           []Member // the terminated instances of a fleet that does not replace them
	History          []Event  // the latest events, the oldest first

	Problem *Problem // why the fleet is not at its target; nil if nothing has failed
	launch.Retry

	revision kv.Index
	reviewed time.Time // when the controller read it
	dirty    bool      // changed since it was read
}

// End is the reason why a fleet launches no more instances.
type End string

// The reasons.
const (
	Cancelled End = "cancelled"
	Expired   End = "expired"
	Closed    End = "closed" // the instance of a one-time Spot request is terminated
)

// Member is an instance of a fleet, as the controller last saw it.
type Member struct {
	ID, Type, Zone string
	SpotRequest    string `json:",omitempty"` // empty for an On-Demand Instance
	Pool           int    `json:",omitempty"` // see launch.Choice
	Weight         float64
	Leaving        bool `json:",omitempty"` // it is shutting down
	Failed         bool `json:",omitempty"` // it never ran, or stopped unexpectedly soon after its launch
	Stopped        bool `json:",omitempty"`
	Unhealthy      bool `json:",omitempty"` // observed only with ReplaceUnhealthy
}

func (m *Member) isSpot() bool { return m.SpotRequest != "" }

// Problem is a failure, with EC2's error code.
type Problem struct{ Code, Message string }

// Event is an entry of a fleet's history.
type Event struct {
	Number            int // ascending
	Time              time.Time
	Type, SubType     string
	Instance, Message string `json:",omitempty"`
}

// The event types, as Spot Fleet names them.
const (
	FleetChange    = "fleetRequestChange"
	InstanceChange = "instanceChange"
	Failure        = "error"
)

func (f *Fleet) kind() ids.Kind {
	kind, _ := ids.KindOf(f.ID)
	return kind
}

// Fulfilled returns the capacity of the instances in one market (Spot or On-Demand) that are not shutting down.
func (f *Fleet) Fulfilled(spot bool) (capacity float64) {
	for _, m := range f.Members {
		if m.isSpot() == spot && !m.Leaving {
			capacity += m.Weight
		}
	}
	return capacity
}

// Missing returns the capacity that the fleet has yet to launch in one market. It is negative for an excess.
func (f *Fleet) Missing(spot bool) float64 {
	missing := float64(f.Target(spot).Capacity)
	for _, m := range slices.Concat(f.Members, f.Former) {
		// A fleet that does not replace instances also counts those that have ended.
		if m.isSpot() == spot && (!m.Leaving || !f.Maintain) {
			missing -= m.Weight
		}
	}
	return math.Round(missing*1e6) / 1e6 // sums of fractions are not exact
}

func (f *Fleet) log(e Event) {
	e.Time, f.dirty = time.Now(), true
	if n := len(f.History); n > 0 {
		e.Number = f.History[n-1].Number + 1
	}
	f.History = append(f.History[max(0, len(f.History)+1-maxEvents):], e)
}

func (f *Fleet) end(why End) {
	f.End = cmp.Or(f.End, why)
	f.log(Event{Type: FleetChange, SubType: string(why)})
}

// fail reports a problem, and begins a backoff unless one is running.
func (f *Fleet) fail(p Problem) {
	// Spot requests log no failures: no API action returns their history, and an account may have very many.
	f.Problem, f.dirty = &p, true
	if f.kind() != ids.SpotRequest {
		f.log(Event{Type: Failure, SubType: p.Code, Message: p.Message})
	}
	f.BackOff()
}

func problemOf(err error) Problem {
	code, message := launch.Explain(err, "The user or role that last configured the request")
	return Problem{code, message}
}

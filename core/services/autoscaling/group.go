package autoscaling

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// MaxCapacity limits the size of a group.
const MaxCapacity = 5000

// Ref identifies a group. With an ID, Ref does not match a later group of the same name.
type Ref struct{ Account, Name, ID string }

// Group is an Auto Scaling group.
type Group struct {
	Ref
	Settings
	Created           time.Time
	Deleting          bool
	Min, Max, Desired int

	Launcher       Launcher
	Subnets        []Subnet
	PlacementGroup string
	Reservations   Reservations `json:",omitzero"`
	RoleSuffix     string       `json:",omitempty"` // role suffix of the service-linked role
	Pool           *WarmPool    `json:",omitempty"`

	Tags      []Tag                // sorted by key
	Suspended map[string]time.Time // suspension time, by process name
	Metrics   []string             // the enabled subset of MetricNames
	Balancers []Attachment
	Hooks     []Hook
	Policies  []Policy   // sorted by name
	Schedules []Schedule // sorted by name
	Refreshes []*Refresh // the newest first; only that one can be active

	Notifications []Notification `json:",omitempty"` // sorted by topic

	// Members holds the group's instances, oldest first. They are stored in separate rows, unless MembersVersion is
	// empty.
	Members        []*Member `json:",omitempty"`
	MembersVersion string    // random; changes with any member

	Cause          string    // why the capacity differs from Desired, for the next activities
	Scaled         time.Time // when Desired last changed
	Cooldown       int       // seconds that simple scaling waits after that change
	Activities     uint64    // the number of the newest activity
	Retry          launch.Retry
	RebalanceAfter time.Time // set when a zone has refused a launch

	revision kv.Index
	stored   []*Member            // the members as they were read; never changed
	draft    *LaunchConfiguration // is created in the same commit as the group
}

// Settings are the plain settings of a group. Times are seconds.
type Settings struct {
	DefaultCooldown     int
	DefaultWarmup       *int
	HealthCheckType     string // EC2, or a list of ELB and EBS with commas
	GracePeriod         int
	TerminationPolicies []string
	ProtectNew          bool   // new members are protected from scale-in
	DeletionProtection  string // none, prevent-force-deletion or prevent-all-deletion

	CapacityType string       `json:",omitempty"` // unit of the group's sizes: units, vcpu or memory-mib
	MaxLifetime  int          `json:",omitempty"` // 0 means none
	Maintenance  *Maintenance `json:",omitempty"`
	BalancedOnly bool         `json:",omitempty"` // do not fall back to another zone when a launch fails

	// These settings concern events that never occur in Aureole. They are stored and returned, but have no effect.
	CapacityRebalance, ZonalShift *bool   `json:",omitempty"`
	ImpairedZone                  *string `json:",omitempty"`
}

// Source is a launch configuration, or a version of a launch template.
type Source struct {
	Configuration                     string `json:",omitempty"`
	TemplateID, TemplateName, Version string `json:",omitempty"`
}

// Launcher holds a group's launch settings and the principal who configured them.
type Launcher struct {
	Source
	iam.Author
	Checked     string `json:",omitempty"` // the launch template version that last passed checkVersion
	Unversioned bool   `json:",omitempty"` // Version is $Default because the request had none
	Mixed       *Mixed `json:",omitempty"`
}

// Subnet is a subnet in which a group launches instances.
type Subnet struct {
	ID   string // empty for the subnet of the launch template, or else the zone's default subnet
	Zone string
}

// Tag is a tag of a group.
type Tag struct {
	tags.Tag
	Propagate bool // copy it to the instances that the group launches
}

// State is the lifecycle state of a member.
type State string

// The lifecycle states.
const (
	Pending            State = "Pending"
	PendingWait        State = "Pending:Wait"
	PendingProceed     State = "Pending:Proceed"
	InService          State = "InService"
	EnteringStandby    State = "EnteringStandby"
	Standby            State = "Standby"
	Detaching          State = "Detaching"
	Terminating        State = "Terminating"
	TerminatingWait    State = "Terminating:Wait"
	TerminatingProceed State = "Terminating:Proceed"
	EnteringPool       State = "EnteringPool" // see Member.LifecycleState for the names that the API has
	InPool             State = "InPool"
)

// Member is an instance of a group.
type Member struct {
	memberFields
	Waits map[string]time.Time `json:",omitempty"` // the deadlines of its lifecycle actions, by hook
}

// memberFields are the fields of a Member that can be compared.
type memberFields struct {
	Number                uint64 // orders the members by the time at which they have joined
	ID, Type, Zone, Image string
	Source                // with the number of the version; zero for an instance that was attached
	State                 State
	Launched              time.Time
	Since                 time.Time // when State was entered

	Protected bool   `json:",omitempty"`
	Unhealthy string `json:",omitempty"` // the health check that marked the member unhealthy
	Outdated  bool   `json:",omitempty"` // a refresh or maintenance has to replace the member
	Extra     bool   `json:",omitempty"` // launched for zone rebalancing; replaces another member when ready
	Ending    bool   `json:",omitempty"` // the instance is shutting down
	Activity  uint64 `json:",omitempty"` // the number of its unfinished activity

	Weight   int    `json:",omitempty"` // its capacity; 0 in a group without weights
	Spot     bool   `json:",omitempty"`
	Warm     string `json:",omitempty"` // target WarmPool.State, if the member is in the warm pool
	Reused   bool   `json:",omitempty"` // it enters the warm pool instead of being terminated
	FromPool bool   `json:",omitempty"` // its current activity takes it out of the warm pool
	Starting bool   `json:",omitempty"` // it has left the warm pool, and its instance may still be stopped
}

func (m *Member) pending() bool     { return strings.HasPrefix(string(m.State), string(Pending)) }
func (m *Member) terminating() bool { return strings.HasPrefix(string(m.State), string(Terminating)) }
func (m *Member) standby() bool     { return m.State == Standby || m.State == EnteringStandby }
func (m *Member) inService() bool   { return m.State == InService }

// active reports whether the member counts toward the desired capacity.
func (m *Member) active() bool { return m.inService() || m.pending() && m.Warm == "" }

func (m *Member) capacity() int { return max(m.Weight, 1) }

// draining reports whether the member waits for load balancers to deregister it.
func (m *Member) draining() bool {
	return m.State == Terminating && !m.Ending || m.State == EnteringStandby || m.State == Detaching
}

// The processes that can be suspended.
const (
	processLaunch    = "Launch"
	processTerminate = "Terminate"
	processRegister  = "AddToLoadBalancer"
	processAlarms    = "AlarmNotification"
	processRebalance = "AZRebalance"
	processHealth    = "HealthCheck"
	processRefresh   = "InstanceRefresh"
	processReplace   = "ReplaceUnhealthy"
	processSchedules = "ScheduledActions"
)

// Processes returns the names of the processes that can be suspended.
func Processes() []string {
	return []string{processRebalance, processRegister, processAlarms, processHealth, processRefresh, processLaunch,
		processReplace, processSchedules, processTerminate}
}

// runs reports whether none of the processes is suspended.
func (g *Group) runs(processes ...string) bool {
	return !slices.ContainsFunc(processes, func(p string) bool { return !g.Suspended[p].IsZero() })
}

// Zones returns the names of the group's Availability Zones, sorted.
func (g *Group) Zones() (zones []string) {
	for _, s := range g.Subnets {
		zones = append(zones, s.Zone)
	}
	return sortedSet(zones)
}

func (g *Group) checks(kind string) bool { return strings.Contains(g.HealthCheckType, kind) }

func (g *Group) members(match func(*Member) bool) (found []*Member) {
	for _, m := range g.Members {
		if match(m) {
			found = append(found, m)
		}
	}
	return found
}

func (g *Group) count(match func(*Member) bool) (n int) {
	for _, m := range g.Members {
		if match(m) {
			n++
		}
	}
	return n
}

func (g *Group) capacity(match func(*Member) bool) (n int) {
	for _, m := range g.Members {
		if match(m) {
			n += m.capacity()
		}
	}
	return n
}

// perZone counts the active members.
func (g *Group) perZone() map[string]int {
	counts := map[string]int{}
	for _, m := range g.members((*Member).active) {
		counts[m.Zone]++
	}
	return counts
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// Invalid returns Auto Scaling's error for bad input.
func Invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, "ValidationError", format, args...)
}

func notFound(format string, args ...any) error {
	return errs.New(errs.NotFound, "ValidationError", format, args...)
}

func checkCount(what string, have, most int) error {
	if have > most {
		return errs.New(errs.Limit, "LimitExceeded", "An Auto Scaling group may have at most %d %s.", most, what)
	}
	return nil
}

// checkName rejects names that contain the separator used in ARNs and keys.
func checkName(parameter, name string) error {
	if strings.TrimSpace(name) == "" || strings.ContainsAny(name, ":\r\n\t") {
		return Invalid("%s may not be blank, or contain a colon or a control character.", parameter)
	}
	return nil
}

func checkAmong(what string, valid []string, given ...string) error {
	for _, v := range given {
		if !slices.Contains(valid, v) {
			return Invalid("The value '%s' of %s is not supported. Valid values are: [%s]", errs.Clip(v), what,
				strings.Join(valid, ", "))
		}
	}
	return nil
}

// asInvalid converts another service's rejection to a validation error. Internal errors and access denials are
// unchanged.
func asInvalid(prefix string, err error) error {
	e, ok := errors.AsType[*errs.E](err)
	if !ok || ec2policy.StoreFailure(err) != nil || e.Reason == iam.AccessDenied {
		return err
	}
	return Invalid("%s%s", prefix, e.Msg)
}

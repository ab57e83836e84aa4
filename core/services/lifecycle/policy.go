package lifecycle

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Principal is the name of the service in trust policies.
const Principal = "dlm.amazonaws.com"

// InvalidRequest is the reason of the errors for invalid policies.
const InvalidRequest errs.Reason = "InvalidRequestException"

const (
	limitExceeded errs.Reason = "LimitExceededException"
	policyKind    ids.Kind    = "policy"
)

// These tables are keyed by policy ID.
var (
	policies = table.Table[Policy]{
		Prefix: "dlm.p", Authority: policyAuthority,
		Quota:     quota.Define(quota.Spec{Name: "lifecycle-policies", Default: 100, Reason: limitExceeded}),
		Service:   "dlm",
		Resources: func(p *Policy, found func(string, tags.Set)) { found("policy/"+p.ID, tags.FromMap(p.Tags)) },
	}
	statuses = table.Table[Status]{Prefix: "dlm.s", NoAuthority: true}
	expiries = table.Table[expiry]{Prefix: "dlm.e", Authority: expiryAuthority}
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(policies.Declaration(), statuses.Declaration(), expiries.Declaration(), defaults.Declaration())
}

// Policy is a lifecycle policy.
type Policy struct {
	ID, Description   string
	Role              string // ARN
	Enabled           bool
	Created, Modified time.Time
	Tags              map[string]string
	Details           json.RawMessage // the API representation; Plan is the parsed form
	Plan
}

// Plan describes what a policy does.
type Plan struct {
	Images    bool // the backups are images, and not snapshots
	Instances bool // the targets are instances, and not volumes
	// Default targets every resource that is not excluded and has no recent backup.
	Default     bool
	TargetTags  []tags.Tag // resources with any of these tags are targets
	ExcludeBoot bool
	// ExcludeTags excludes targets from a default policy. In other policies it excludes an instance's data volumes.
	ExcludeTags  []tags.Tag
	ExcludeTypes []string // volume types to exclude
	Reboot       bool
	// ExtendDeletion lets the last backup of a deleted target expire, and all backups of a disabled or deleted policy.
	ExtendDeletion bool
	Schedules      []Schedule
}

// Schedule describes when backups are made, and for how long they are kept.
type Schedule struct {
	Name         string
	Timing       Timing
	Count        int // number of backups to keep for each target; 0 if Age applies
	Age          Period
	CopyTags     bool
	Tags         []tags.Tag
	VariableTags []tags.Tag // tags whose values are InstanceVariable or TimeVariable
	Copy         *CopyRule  `json:",omitempty"`
}

// The values of variable tags.
const (
	InstanceVariable = "$(instance-id)"
	TimeVariable     = "$(timestamp)"
)

// CopyRule copies each of a schedule's backups to the paired region.
type CopyRule struct {
	Region    string
	Encrypted bool
	Key       string // ARN of a KMS key of that region; empty means the account's default there
	CopyTags  bool
	Retention Period // the zero value keeps the copies, and does not lock them
}

// Status tracks a policy's completed and pending work.
type Status struct {
	Runs      int64                // number of runs started, across all schedules
	Schedules map[string]*progress // keyed by name
	Problem   string               // what has failed in the last attempt
	NoRole    bool                 // the problem is that the role cannot be assumed
}

// progress is the state of a schedule.
type progress struct {
	Timing  Timing    // the timing from which Next was computed
	Anchor  time.Time // start time from which intervals are counted
	Next    time.Time
	Run     int64 // the number of the last run
	Began   time.Time
	Waiting []string // the targets of that run that have no complete backup yet
}

// expiry schedules the deletion of backups whose policy is not in this region: it is in the paired region, or was
// deleted.
type expiry struct {
	Role   string
	Source string // the region of the policy
	Images bool
}

// Invalidf returns the error for an invalid policy.
func Invalidf(format string, args ...any) error {
	return errs.New(errs.Invalid, InvalidRequest, format, args...)
}

// ARN returns the ARN of a policy.
func ARN(region, account, id string) string { return arn.Format("dlm", region, account, "policy/"+id) }

// Load returns a policy, or nil.
func Load(tx table.Tx, id string) (*Policy, error) { return policies.Load(tx, id) }

// List returns the policies of an account.
func List(tx table.Tx) (all []*Policy, _ error) {
	for row, err := range policies.List(tx.View, tx.Account, table.Range{}) {
		if err != nil {
			return nil, err
		}
		all = append(all, row.Record)
	}
	return all, nil
}

// StatusOf returns the status of a policy.
func StatusOf(r table.Reader, account, id string) (*Status, error) {
	status, err := statuses.Get(r, account, id)
	if status == nil {
		status = new(Status)
	}
	return status, err
}

// defaults holds the ids of the default policies, by defaultName.
var defaults = table.Table[string]{Prefix: "dlm.d", NoAuthority: true}

func (p *Plan) defaultName() string {
	if p.Instances {
		return "instances"
	}
	return "volumes"
}

// Create assigns a policy an ID, and stores it.
func Create(tx table.Tx, p *Policy) error {
	p.ID = cmp.Or(p.ID, ids.New(policyKind))
	if p.Default {
		if other, err := defaults.Load(tx, p.defaultName()); err != nil {
			return err
		} else if other != nil {
			return errs.New(errs.Limit, limitExceeded, "The default policy for %s exists: %s.", p.defaultName(), *other)
		}
		if err := defaults.Put(tx, p.defaultName(), &p.ID); err != nil {
			return err
		}
	}
	return Put(tx, p)
}

// Put stores a changed policy. The schedules of a disabled policy begin afresh once it is enabled.
func Put(tx table.Tx, p *Policy) error {
	if !p.Enabled {
		status, err := StatusOf(tx.View, tx.Account, p.ID)
		if err != nil {
			return err
		}
		// Keep the run counter, because existing backups are ordered by run number.
		if err := statuses.Put(tx, p.ID, &Status{Runs: status.Runs}); err != nil {
			return err
		}
	}
	return policies.Put(tx, p.ID, p)
}

// Delete deletes a policy of a region. Its backups stay, unless it has ExtendDeletion.
func Delete(tx table.Tx, region string, p *Policy) error {
	if p.Default {
		if err := defaults.Delete(tx, p.defaultName()); err != nil {
			return err
		}
	}
	if p.ExtendDeletion {
		if err := expiries.Put(tx, p.ID, &expiry{Role: p.Role, Source: region, Images: p.Images}); err != nil {
			return err
		}
	}
	if err := statuses.Delete(tx, p.ID); err != nil {
		return err
	}
	return policies.Delete(tx, p.ID)
}

func (p *Plan) schedule(name string) *Schedule {
	if n := slices.IndexFunc(p.Schedules, func(s Schedule) bool { return s.Name == name }); n >= 0 {
		return &p.Schedules[n]
	}
	return nil
}

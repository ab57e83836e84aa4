// Package loggroup keeps the groups of CloudWatch Logs: their settings, metric filters and policies in the control
// shard, and their events in package logstore.
//
// # Guarantees
//
//   - The guarantees of package logstore apply. All events are encrypted in the metadata store.
//   - No event expires while clock skew is suspected. Otherwise, events are deleted only under a stored retention
//     setting or deletion request.
//   - A flow log needs the permissions that a request of its role would need.
//
// # Out of scope
//
// Wire protocols and authorization, which the API front end handles.
package loggroup

import (
	"cmp"
	"iter"
	"log/slog"
	"math/rand/v2"
	"regexp"
	"time"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/loggroup/logstore"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// InvalidParameter is the error reason for bad input.
	InvalidParameter errs.Reason = "InvalidParameterException"
	notFound         errs.Reason = "ResourceNotFoundException"
	limitExceeded    errs.Reason = "LimitExceededException"
)

// ErrNotFound is the error for a group that does not exist.
var ErrNotFound = errs.New(errs.NotFound, notFound, "The specified log group does not exist.")

var errLimit = errs.New(errs.Limit, limitExceeded, "Resource limit exceeded.")

// Invalid returns the error for bad input.
func Invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, InvalidParameter, format, args...)
}

var groups = table.Table[Group]{
	Prefix: "logs.g", NoAuthority: true,
	Quota:     quota.Define(quota.Spec{Name: "log-groups", Default: 10_000, Reason: limitExceeded}),
	Service:   "logs",
	Resources: func(g *Group, found func(string, tags.Set)) { found("log-group:"+g.Name, tags.FromMap(g.Tags)) },
	Usage:     table.OnlyCounts[Group],
}

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(billed(),
		groups.Declaration(), filters.Declaration(), policies.Declaration(), expiring.Declaration(),
		discards.Declaration(), table.Quotas(logstore.Bytes))
}

// Group is a log group without its streams. All times in this package are Unix milliseconds.
type Group struct {
	logstore.GroupID
	Name, Class string
	Created     int64
	Retention   int               `json:",omitempty"` // days
	Key         string            `json:",omitempty"` // the ARN of the KMS key for new events
	Protected   bool              `json:",omitempty"` // deletion protection
	Filters     int               `json:",omitempty"`
	Tags        map[string]string `json:",omitempty"`
}

// Config holds the dependencies and settings of a Service.
type Config struct {
	Region   string
	Tables   table.Store
	Index    kv.Store
	IAM      *iam.Service
	KMS      *kms.Service
	Series   *metric.Store
	Recorder *metric.Recorder
	Logger   *slog.Logger
	Metrics  *controller.Metrics
}

// Service manages the log groups of all accounts. It is safe for concurrent use.
type Service struct {
	Config
	Events *logstore.Store

	tally          *metric.Tally
	reads, matches *controller.FairSemaphore
}

// NewService returns a Service. Space is freed only while [Service.Run] runs.
func NewService(c Config) *Service {
	events := logstore.New(c.Index, c.Tables.KV.Shards(), c.Tables.Quotas)
	c.Tables.Quotas.AddMeter(logstore.Bytes, events.Used)
	return &Service{c, events, metric.NewTally(c.Recorder, "AWS/Logs", "LogGroupName"),
		controller.NewFairSemaphore(2, controller.SpareSlots), controller.NewFairSemaphore(2, controller.SpareSlots)}
}

// ARN returns the ARN of a group, without the suffix ":*".
func (s *Service) ARN(account, name string) string {
	return arn.Format("logs", s.Region, account, "log-group:"+name)
}

// Load returns a group. If there is none, it returns a new group that is not stored.
func Load(tx table.Tx, name string) (*Group, error) {
	g, err := groups.Load(tx, name)
	if g == nil {
		g = &Group{GroupID: logstore.GroupID{Account: tx.Account, Number: rand.Uint64()}, Name: name, Class: "STANDARD"}
	}
	return g, err
}

// Exists reports whether the group is stored.
func (g *Group) Exists() bool { return g.Created != 0 }

// List returns groups, sorted by name.
func List(tx table.Tx, names table.Range) iter.Seq2[table.Row[Group], error] {
	return groups.List(tx.View, tx.Account, names)
}

var validName = regexp.MustCompile(`^[\w./#-]{1,512}$`)

// Save creates or changes a group.
func (g *Group) Save(tx table.Tx) error {
	if !validName.MatchString(g.Name) {
		return badName("logGroupName", g.Name, `[\.\-_/#A-Za-z0-9]+`)
	}
	g.Created = cmp.Or(g.Created, time.Now().UnixMilli())
	return groups.Put(tx, g.Name, g)
}

func badName(member, value, form string) error {
	return Invalid("1 validation error detected: Value '%s' at '%s' failed to satisfy constraint: Member must "+
		"satisfy regular expression pattern: %s", errs.Clip(value), member, form)
}

var tagRules = tags.Rules{
	Reserved: tags.Refusal{Reason: InvalidParameter, Message: "Tag keys cannot start with aws:."},
	TooMany:  tags.Refusal{Reason: "TooManyTagsException", Message: "A resource can have no more than 50 tags."},
}

// Tag adds the tags in set, deletes the keys in remove, and saves the group.
func (g *Group) Tag(tx table.Tx, set map[string]string, remove []string) (err error) {
	for key, value := range set {
		if key == "" || utf8.RuneCountInString(key) > 128 || utf8.RuneCountInString(value) > 256 {
			return Invalid("A tag must have a key of 1 to 128 characters, and a value of at most 256.")
		}
	}
	if g.Tags, err = tagRules.Add(g.Tags, tags.FromMap(set)); err != nil {
		return err
	}
	for _, key := range remove {
		tags.Remove(g.Tags, key)
	}
	return g.Save(tx)
}

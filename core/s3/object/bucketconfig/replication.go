package bucketconfig

import (
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
)

// maxReplicationRules is the maximum number of rules in a replication configuration.
const maxReplicationRules = 1000

// Replication is the replication configuration of a bucket.
type Replication struct {
	Role     string
	Rules    []ReplicationRule
	Document []byte // as the client sent it, to return it to clients
}

// ReplicationRule is a rule of a replication configuration. In the old form it has a Prefix, but no Filter and no
// Priority.
type ReplicationRule struct {
	ID       string
	Enabled  bool
	Priority *int
	Prefix   *string `json:",omitempty"`
	Filter   *Filter `json:",omitempty"` // does not filter by size
	Bucket   string  // ARN of the destination
	Account  string  `json:",omitempty"`
	Class    string  `json:",omitempty"`
	Markers  *bool   `json:",omitempty"` // replicate delete markers
	KMS      bool    `json:",omitempty"` // replicate objects with SSE-KMS
	KMSKey   string  `json:",omitempty"` // KMS key for the replicas of objects with SSE-KMS; old rules may have none
	Remote   bool    `json:",omitempty"` // the destination is an external S3 endpoint
	Owner    string  `json:",omitempty"` // owner of the local destination bucket when the rule was stored
	Peer     bool    `json:",omitempty"` // the destination is in the paired region

	OnlyOriginals bool `json:",omitempty"` // changes of replicas are not sent: ReplicaModifications is Disabled
	Automatic     bool `json:"-"`          // the implicit rule of a bucket that is linked to the paired region
}

// bucketARN is the prefix of bucket ARNs.
const bucketARN = "arn:aws:s3:::"

// Destination returns the name of the rule's bucket.
func (r *ReplicationRule) Destination() string { return strings.TrimPrefix(r.Bucket, bucketARN) }

// Covers reports whether the rule applies to a version.
func (r *ReplicationRule) Covers(v *Version) bool {
	// Without an explicit setting, only rules in the old form (no Filter) replicate delete markers.
	if v.Marker && (r.Markers == nil && r.Filter != nil || r.Markers != nil && !*r.Markers) {
		return false
	}
	return r.Enabled && strings.HasPrefix(v.Key, prefixOf(r.Prefix, r.Filter)) && r.Filter.selects(v)
}

// roleARN matches the ARN of a role, with or without a path. The error message is the one that Scality, OVH and others
// return like Amazon. Whether the role exists is not checked; Amazon does not check it before the role is used, either.
var roleARN = regexp.MustCompile(`^arn:aws[a-z-]*:iam::[0-9]{12}:role/[\x21-\x7e]+$`)

// Validate checks a configuration. It calls check for each rule that is valid by itself.
func (r *Replication) Validate(check func(*ReplicationRule) error) error {
	if len(r.Rules) == 0 || len(r.Rules) > maxReplicationRules {
		return Malformed()
	}
	if _, name, _ := strings.Cut(r.Role, "/"); len(name) > 512 || !roleARN.MatchString(r.Role) {
		return Argument("Role", r.Role, "Invalid Role specified in replication configuration")
	}
	ids := map[string]bool{}
	for i := range r.Rules {
		rule := &r.Rules[i]
		if len(rule.ID) > maxRuleID {
			return Argument("ID", rule.ID, "The maximum length for a rule ID is %d", maxRuleID)
		}
		if ids[rule.ID] {
			return Argument("ID", rule.ID, "Rule ID must be unique. Found same ID for more than one rule")
		}
		ids[rule.ID] = true
		if err := rule.validate(); err != nil {
			return err
		}
		for _, other := range r.Rules[:i] {
			if other.Bucket == rule.Bucket && other.Priority != nil && rule.Priority != nil &&
				*other.Priority == *rule.Priority {
				return invalidRequest("Found duplicate priority %d for one destination bucket", *rule.Priority)
			}
		}
		if err := check(rule); err != nil {
			return err
		}
	}
	return nil
}

func (r *ReplicationRule) validate() error {
	if r.Prefix != nil && r.Filter != nil {
		return Malformed()
	}
	if len(prefixOf(r.Prefix, r.Filter)) > maxPrefix {
		return invalidRequest("The maximum size of a prefix is %d", maxPrefix)
	}
	if r.Filter != nil {
		if err := r.Filter.validate(); err != nil {
			return err
		}
		switch {
		case r.Priority == nil:
			return invalidRequest("Priority must be specified for this version of Cross Region Replication " +
				"configuration schema. Please refer to S3 Developer Guide for more information.")
		case r.Markers == nil:
			return invalidRequest("DeleteMarkerReplication must be specified for this version of Cross Region " +
				"Replication configuration schema. Please refer to S3 Developer Guide for more information.")
		case *r.Markers && len(r.Filter.Tags) > 0:
			return invalidRequest("Delete marker replication is not supported if any Tag filter is specified. " +
				"Please refer to S3 Developer Guide for more information.")
		}
	}
	if r.Priority != nil && *r.Priority < 0 {
		return Argument("Priority", *r.Priority, "Priority must be nonnegative")
	}
	if !strings.HasPrefix(r.Bucket, bucketARN) || r.Destination() == "" {
		return Argument("Bucket", r.Bucket, "Invalid bucket ARN")
	}
	if r.Class != "" {
		if _, err := storageclass.Parse(r.Class); err != nil {
			return err
		}
	}
	return nil
}

// RuleFor returns the rule by which a version is replicated to a destination. If several apply, it is the one with the
// highest priority.
func (r *Replication) RuleFor(destination string, v Version) *ReplicationRule {
	var best *ReplicationRule
	for i := range r.Rules {
		rule := &r.Rules[i]
		if rule.Destination() == destination && rule.Covers(&v) && (best == nil || rule.rank() > best.rank()) {
			best = rule
		}
	}
	return best
}

func (r *ReplicationRule) rank() int {
	if r.Priority == nil {
		return 0
	}
	return *r.Priority
}

// RulesFor returns the rules by which a version is replicated, one for each destination.
func (r *Replication) RulesFor(v Version) []*ReplicationRule {
	var out []*ReplicationRule
	for i := range r.Rules {
		if rule := &r.Rules[i]; rule.Covers(&v) && rule.SupportsEncryption(&v) &&
			r.RuleFor(rule.Destination(), v) == rule {
			out = append(out, rule)
		}
	}
	return out
}

// AllDestinations returns the destinations of all rules, sorted.
func (r *Replication) AllDestinations() []string {
	out := make([]string, len(r.Rules))
	for i := range r.Rules {
		out[i] = r.Rules[i].Destination()
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// SupportsEncryption reports whether the rule applies to objects with the encryption of a version. Objects with SSE-C
// cannot be replicated, because the server does not have their key.
func (r *ReplicationRule) SupportsEncryption(v *Version) bool {
	return !v.CustomerKey && (!v.KMS || r.KMS)
}

package quota

import (
	"cmp"
	"math"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Unlimited is the limit of a quota that refuses nothing.
const Unlimited int64 = math.MaxInt64

// Name identifies a quota. [Define] makes a Name.
type Name struct{ spec *Spec }

// Spec describes a quota. docs/reference/quotas.md describes each quota to operators.
type Spec struct {
	Name    string // persisted; ends in "bytes" if the quota counts bytes
	Default int64
	Reason  errs.Reason // AWS's code for a request beyond the limit
	Message string      // AWS's message with %d for the limit; "" gives a message that names the quota
	// Counter is the key of the row that counts the usage, with * for the account. If it is empty, Define picks a key
	// under DefinedPrefix.
	Counter string
}

// Define returns the name of a service's quota. The service's table.Declaration makes the quota known to operators.
func Define(s Spec) Name {
	s.Counter = cmp.Or(s.Counter, DefinedPrefix+"*"+s.Name)
	return Name{&s}
}

// common returns a quota whose usage comes from meters, or from a counter that [Service.Recount] corrects.
func common(name string, byDefault int64, reason errs.Reason) Name {
	return Name{&Spec{Name: name, Default: byDefault, Reason: reason}}
}

// The quotas that several packages use.
var (
	// Objects counts the versions and delete markers in all buckets.
	Objects = common("objects", Unlimited, "QuotaExceeded")
	// Bytes counts objects, unfinished uploads, snapshots and images together.
	Bytes = common("bytes", Unlimited, "QuotaExceeded")
	// Buckets counts the buckets. Package object enforces it with a counter of its own.
	Buckets = common("buckets", 10_000, "TooManyBuckets")
	// Uploads counts the unfinished multipart uploads in all buckets.
	Uploads = common("uploads", Unlimited, "QuotaExceeded")

	SnapshotBytes    = common("snapshot-bytes", Unlimited, "SnapshotLimitExceeded")
	ImageBytes       = common("image-bytes", Unlimited, "ResourceLimitExceeded")
	VolumeBytes      = common("volume-bytes", Unlimited, "VolumeLimitExceeded")
	SavedMemoryBytes = common("saved-memory-bytes", Unlimited, "ResourceLimitExceeded")
	ScratchBytes     = common("scratch-bytes", 2<<40, "ResourceLimitExceeded")
	Instances        = common("instances", 10_000, "InstanceLimitExceeded")
	VCPUs            = common("vcpus", 20_000, "VcpuLimitExceeded")
	Volumes          = common("volumes", 20_000, "VolumeLimitExceeded")
	Snapshots        = common("snapshots", 100_000, "SnapshotLimitExceeded")
	Images           = common("images", 50_000, "ResourceLimitExceeded")
	ImportTasks      = common("import-tasks", 20, "ResourceCountLimitExceeded")
	ExportTasks      = common("export-tasks", 20, "ResourceCountLimitExceeded")
	SnapshotCopies   = common("snapshot-copies", 20, "ResourceLimitExceeded")
	MetricSeries     = common("metric-series", 10_000, "LimitExceeded") // counts custom metrics
	MetricBytes      = common("metric-bytes", 10<<30, "LimitExceeded")  // counts the bytes of custom metrics

	// RetentionDays is the longest lock in compliance mode. See [Service.CheckRetention].
	RetentionDays = common("retention-days", Unlimited, "QuotaExceeded")
	// RecordBytes is enforced by package budget.
	RecordBytes = common("record-bytes", 512<<20, "ResourceLimitExceeded")
	// CallRate (per second) and ConcurrentCalls are enforced on each node by package throttle.
	CallRate        = common("call-rate", Unlimited, "RequestLimitExceeded")
	ConcurrentCalls = common("concurrent-calls", Unlimited, "RequestLimitExceeded")
)

// Names is a list of quotas.
type Names []Name

// Common returns the quotas of this package.
func Common() Names {
	return Names{
		Objects, Bytes, Uploads, Buckets, SnapshotBytes, ImageBytes, VolumeBytes, SavedMemoryBytes, ScratchBytes,
		Instances, VCPUs, Volumes, Snapshots, Images, ImportTasks, ExportTasks, SnapshotCopies, MetricSeries,
		MetricBytes, RetentionDays, RecordBytes, CallRate, ConcurrentCalls,
	}
}

// Parse returns the quota whose [Name.String] is text.
func (all Names) Parse(text string) (name Name, ok bool) {
	for _, n := range all {
		if n.spec.Name == text {
			return n, true
		}
	}
	return Name{}, false
}

// String returns the name by which operators know the quota, such as volume-bytes.
func (n Name) String() string { return n.spec.Name }

// IsZero reports whether n names no quota.
func (n Name) IsZero() bool { return n.spec == nil }

// The units of quotas.
const (
	UnitCount = "count"
	UnitBytes = "bytes"
)

// Unit returns what the quota counts: one of the Unit constants.
func (n Name) Unit() string {
	if strings.HasSuffix(n.spec.Name, UnitBytes) {
		return UnitBytes
	}
	return UnitCount
}

// CounterPrefix returns the key prefix of the counters for a quota created by [Define].
func (n Name) CounterPrefix() string {
	prefix, _, _ := strings.Cut(n.spec.Counter, "*")
	return prefix
}

// Limits holds limits by quota. A limit is not negative, and may be [Unlimited].
type Limits map[Name]int64

// Validate returns an error of kind errs.Invalid for a limit that is out of range.
func (l Limits) Validate() error {
	for name, limit := range l {
		switch {
		case limit < 0:
			return errs.New(errs.Invalid, "", "the quota %s is negative", name)
		case limit == 0 && name.hasShortName(): // the flags --objects and --bytes read 0 as no limit
			return errs.New(errs.Invalid, "", "the quota %s must be at least 1", name)
		}
	}
	return nil
}

// hasShortName reports whether n is Objects or Bytes, which have short names in the metadata store.
func (n Name) hasShortName() bool { return n == Objects || n == Bytes }

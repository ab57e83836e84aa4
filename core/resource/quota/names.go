package quota

import (
	"math"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Unlimited is the limit of a quota that refuses nothing.
const Unlimited int64 = math.MaxInt64

// Name identifies a quota. Only its text is stored, so the order of the constants may change.
type Name int

// The quotas. docs/reference/operations.md describes each of them.
const (
	Objects Name = iota // versions and delete markers in all buckets
	Bytes               // of objects, unfinished uploads, snapshots and images together
	Uploads             // unfinished multipart uploads in all buckets
	SnapshotBytes
	ImageBytes
	VolumeBytes
	SavedMemoryBytes
	ScratchBytes
	Instances
	VCPUs
	Volumes
	Snapshots
	Images
	ImportTasks
	ExportTasks
	SnapshotCopies
	MetricSeries // of custom metrics
	MetricBytes  // of the data of custom metrics
	Alarms
	Fleets // of the types request and maintain
	SpotRequests
	ScalingGroups
	LaunchConfigs
	InsightsPaths
	InsightsAnalyses
	LoadBalancers
	TargetGroups    // with one for each classic load balancer
	BalancerTargets // once for each listener of a network load balancer
	Certificates    // imported by ACM

	RecordBytes     // enforced by package budget
	CallRate        // per second on each node; enforced by package throttle
	ConcurrentCalls // on each node; enforced by package throttle

	numNames
)

// The units of quotas.
const (
	UnitCount = "count"
	UnitBytes = "bytes"
)

type definition struct {
	text      string
	unit      string
	byDefault int64
	reason    errs.Reason // AWS's code for a request beyond the limit
}

var definitions = [numNames]definition{
	Objects:          {"objects", UnitCount, Unlimited, "QuotaExceeded"},
	Bytes:            {"bytes", UnitBytes, Unlimited, "QuotaExceeded"},
	Uploads:          {"uploads", UnitCount, Unlimited, "QuotaExceeded"},
	SnapshotBytes:    {"snapshot-bytes", UnitBytes, Unlimited, "SnapshotLimitExceeded"},
	ImageBytes:       {"image-bytes", UnitBytes, Unlimited, "ResourceLimitExceeded"},
	VolumeBytes:      {"volume-bytes", UnitBytes, Unlimited, "VolumeLimitExceeded"},
	SavedMemoryBytes: {"saved-memory-bytes", UnitBytes, Unlimited, "ResourceLimitExceeded"},
	ScratchBytes:     {"scratch-bytes", UnitBytes, 2 << 40, "ResourceLimitExceeded"},
	Instances:        {"instances", UnitCount, 10_000, "InstanceLimitExceeded"},
	VCPUs:            {"vcpus", UnitCount, 20_000, "VcpuLimitExceeded"},
	Volumes:          {"volumes", UnitCount, 20_000, "VolumeLimitExceeded"},
	Snapshots:        {"snapshots", UnitCount, 100_000, "SnapshotLimitExceeded"},
	Images:           {"images", UnitCount, 50_000, "ResourceLimitExceeded"},
	ImportTasks:      {"import-tasks", UnitCount, 20, "ResourceCountLimitExceeded"},
	ExportTasks:      {"export-tasks", UnitCount, 20, "ResourceCountLimitExceeded"},
	SnapshotCopies:   {"snapshot-copies", UnitCount, 20, "ResourceLimitExceeded"},
	MetricSeries:     {"metric-series", UnitCount, 10_000, "LimitExceeded"},
	MetricBytes:      {"metric-bytes", UnitBytes, 10 << 30, "LimitExceeded"},
	Alarms:           {"alarms", UnitCount, 5000, "LimitExceeded"},
	Fleets:           {"fleets", UnitCount, 1000, "MaxSpotFleetRequestCountExceeded"},
	SpotRequests:     {"spot-requests", UnitCount, 20_000, "MaxSpotInstanceCountExceeded"},
	ScalingGroups:    {"auto-scaling-groups", UnitCount, 500, "LimitExceeded"},
	LaunchConfigs:    {"launch-configurations", UnitCount, 200, "LimitExceeded"},
	InsightsPaths:    {"network-insights-paths", UnitCount, 1000, "NetworkInsightsPath.LimitExceeded"},
	InsightsAnalyses: {"network-insights-analyses", UnitCount, 1000, "NetworkInsightsAnalysis.LimitExceeded"},
	LoadBalancers:    {"load-balancers", UnitCount, 50, "TooManyLoadBalancers"},
	TargetGroups:     {"target-groups", UnitCount, 3000, "TooManyTargetGroups"},
	BalancerTargets:  {"balancer-targets", UnitCount, 10_000, "TooManyTargets"},
	Certificates:     {"certificates", UnitCount, 1000, "LimitExceeded"},
	RecordBytes:      {"record-bytes", UnitBytes, 512 << 20, "ResourceLimitExceeded"},
	CallRate:         {"call-rate", UnitCount, Unlimited, "RequestLimitExceeded"},
	ConcurrentCalls:  {"concurrent-calls", UnitCount, Unlimited, "RequestLimitExceeded"},
}

// Names returns all quotas.
func Names() []Name {
	all := make([]Name, numNames)
	for n := range all {
		all[n] = Name(n)
	}
	return all
}

// Parse returns the quota whose [Name.String] is text.
func Parse(text string) (name Name, ok bool) {
	for n := range numNames {
		if definitions[n].text == text {
			return n, true
		}
	}
	return 0, false
}

// String returns the name by which operators know the quota, such as volume-bytes.
func (n Name) String() string { return definitions[n].text }

// Unit returns what the quota counts: one of the Unit constants.
func (n Name) Unit() string { return definitions[n].unit }

// Limits holds limits by quota. A limit is not negative, and may be [Unlimited].
type Limits map[Name]int64

// Validate returns an error of the kind errs.Invalid for a limit that is out of range.
func (l Limits) Validate() error {
	for name, limit := range l {
		switch {
		case limit < 0:
			return errs.New(errs.Invalid, "", "the quota %s is negative", name)
		case limit == 0 && name.isOfS3(): // older nodes, and the flags --objects and --bytes, read 0 as no limit
			return errs.New(errs.Invalid, "", "the quota %s is at least 1", name)
		}
	}
	return nil
}

// isOfS3 reports whether nodes of the first version know the quota.
func (n Name) isOfS3() bool { return n == Objects || n == Bytes }

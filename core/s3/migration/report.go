// Package migration stores the state of migrations from other systems: their reports, and which buckets they have
// created.
//
// The rows are in the control shard, so every node shows the same. The package does not know sources, and does not
// authorize: only the operator may reach a [Store].
package migration

import "time"

// State indicates whether a migration has ended, and how.
type State string

// The states.
const (
	Running     State = "running"
	Complete    State = "complete"    // nothing was skipped
	Incomplete  State = "incomplete"  // the run has reached its end, but has skipped something
	Interrupted State = "interrupted" // by a signal, a kill or an error; the same command resumes
)

// Report is the progress and the result of the latest run of a migration. Counts and Findings describe the whole
// source, so they do not depend on how many runs it took.
type Report struct {
	ID      string    `json:"id"`     // 16 hex digits, the same for all runs with one source and account
	Kind    string    `json:"kind"`   // s3, minio, swift or ec2
	Source  string    `json:"source"` // the URL or the directories
	DryRun  bool      `json:"dryRun,omitempty"`
	State   State     `json:"state"`
	Error   string    `json:"error,omitempty"` // why the run was interrupted
	Started time.Time `json:"started"`
	Updated time.Time `json:"updated"`

	Progress Progress `json:"progress"`
	// Counts counts the items in the target, by a plural noun such as "buckets". Names that begin with "bytes" count
	// bytes.
	Counts map[string]int64 `json:"counts"`
	// Work counts this run's completed work, such as "versions copied".
	Work map[string]int64 `json:"work"`

	Skipped  int64     `json:"skipped"` // the number of findings that are Skipped
	Changed  int64     `json:"changed"` // the number of the other findings
	Findings []Finding `json:"findings"`
	// MoreFindings names a file with the findings that exceed the limit of Findings, as lines of JSON.
	MoreFindings string `json:"moreFindings,omitempty"`
}

// Progress describes how much of the source a run has gone through, whether or not the run had to copy it.
type Progress struct {
	Step        string  `json:"step"` // such as "bucket photos"
	Items       int64   `json:"items"`
	Bytes       int64   `json:"bytes"`
	TotalItems  int64   `json:"totalItems"` // 0 until the source is counted
	TotalBytes  int64   `json:"totalBytes"`
	Fraction    float64 `json:"fraction"`    // from 0 to 1
	SecondsLeft int64   `json:"secondsLeft"` // -1 if unknown
}

// Finding is an item that was not migrated, or was changed by the migration.
type Finding struct {
	Skipped bool   `json:"skipped"`
	Kind    string `json:"kind"` // such as object, setting or user
	Name    string `json:"name"`
	Reason  string `json:"reason"`
}

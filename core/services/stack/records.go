package stack

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Stack statuses. Resources have those without ROLLBACK, CLEANUP or REVIEW.
const (
	ReviewInProgress         = "REVIEW_IN_PROGRESS"
	CreateInProgress         = "CREATE_IN_PROGRESS"
	CreateComplete           = "CREATE_COMPLETE"
	CreateFailed             = "CREATE_FAILED"
	RollbackInProgress       = "ROLLBACK_IN_PROGRESS"
	UpdateInProgress         = "UPDATE_IN_PROGRESS"
	UpdateCleanup            = "UPDATE_COMPLETE_CLEANUP_IN_PROGRESS"
	UpdateComplete           = "UPDATE_COMPLETE"
	UpdateFailed             = "UPDATE_FAILED"
	UpdateRollbackInProgress = "UPDATE_ROLLBACK_IN_PROGRESS"
	UpdateRollbackCleanup    = "UPDATE_ROLLBACK_COMPLETE_CLEANUP_IN_PROGRESS"
	UpdateRollbackComplete   = "UPDATE_ROLLBACK_COMPLETE"
	UpdateRollbackFailed     = "UPDATE_ROLLBACK_FAILED"
	ImportInProgress         = "IMPORT_IN_PROGRESS"
	ImportComplete           = "IMPORT_COMPLETE"
	ImportRollbackInProgress = "IMPORT_ROLLBACK_IN_PROGRESS"
	ImportRollbackComplete   = "IMPORT_ROLLBACK_COMPLETE"
	DeleteInProgress         = "DELETE_IN_PROGRESS"
	DeleteComplete           = "DELETE_COMPLETE"
	DeleteFailed             = "DELETE_FAILED"
	DeleteSkipped            = "DELETE_SKIPPED" // used only for resources
)

// terminalStatus replaces the IN_PROGRESS suffix of status with ending, which is "COMPLETE" or "FAILED".
func terminalStatus(status, ending string) string {
	return strings.TrimSuffix(status, "IN_PROGRESS") + ending
}

// Stack is the record of a stack.
type Stack struct {
	Account, ID, Name, ARN string // the ID is a UUID
	Status, Reason         string
	Phase                  int // counts the changes of Status
	Abandoned              int `json:",omitempty"` // resources that this phase could not delete
	Epoch                  int // starts at 1; incremented whenever the stack reaches a stable state

	Created, Updated, Deleted, LastEvent time.Time `json:",omitzero"`

	Role         string `json:",omitempty"`
	Protected    bool   `json:",omitempty"` // termination protection
	Policy       string `json:",omitempty"`
	Parent, Root string `json:",omitempty"` // ARNs; set only for a nested stack
	Depth        int    `json:",omitempty"` // how many ancestors the stack has

	// Version is the ID of the version that is deployed or being deployed. Stable is the ID of the version that a
	// rollback restores.
	Version, Stable string
	Settings        // the settings that belong to Version
	Operation       Operation

	Events, Notified int               // events recorded, and events published to the SNS topics
	Exports, Imports []string          `json:",omitempty"`
	ChangeSets       map[string]string `json:",omitempty"` // ids by name
	Drift            Detection         `json:",omitzero"`
}

// Settings are the small parts of a [Version].
type Settings struct {
	Description  string            `json:",omitempty"`
	Tags         map[string]string `json:",omitempty"`
	Topics       []string          `json:",omitempty"`
	Capabilities []string          `json:",omitempty"`
	// Triggers maps the ARNs of rollback trigger alarms to their types. They are watched until Monitoring has elapsed
	// after the last resource completes.
	Triggers   map[string]string `json:",omitempty"`
	Monitoring time.Duration     `json:",omitempty"`
}

// Values of Operation.OnFailure.
const (
	OnFailureDoNothing = "DO_NOTHING"
	OnFailureDelete    = "DELETE"
)

// Operation holds the options of the request that started the stack's latest operation.
type Operation struct {
	ID        string // a UUID
	Action    string // "CreateStack"
	Token     string `json:",omitempty"` // client request token
	Author    iam.Author
	Role      string        `json:",omitempty"` // becomes the stack's role
	ChangeSet string        `json:",omitempty"` // ARN
	OnFailure string        `json:",omitempty"` // any value other than the OnFailure constants means roll back
	Timeout   time.Duration `json:",omitempty"`
	Policy    string        `json:",omitempty"` // overrides the stack's policy
	Skip      []string      `json:",omitempty"` // resources that a deletion retains, or a rollback leaves as they are
	Force     bool          `json:",omitempty"` // a deletion retains what it cannot delete
	Held      bool          `json:",omitempty"` // the cleanup waits for [Service.Release]

	RetainExceptOnCreate bool `json:",omitempty"`
}

// Busy reports whether the controller has resources to work on.
func (st *Stack) Busy() bool {
	return strings.HasSuffix(st.Status, "IN_PROGRESS") && st.Status != ReviewInProgress &&
		!(st.Operation.Held && st.cleaning())
}

func (st *Stack) is(statuses ...string) bool { return slices.Contains(statuses, st.Status) }

// advancing reports whether the stack is deploying a version, rather than rolling back, cleaning up or deleting.
func (st *Stack) advancing() bool { return st.is(CreateInProgress, UpdateInProgress, ImportInProgress) }
func (st *Stack) cleaning() bool  { return st.is(UpdateCleanup, UpdateRollbackCleanup) }

// Undoing reports whether the stack is reverting an operation: by a rollback, or by the deletion that follows a failed
// creation.
func (st *Stack) Undoing() bool {
	return strings.Contains(st.Status, "ROLLBACK") ||
		st.Status == DeleteInProgress && st.Operation.OnFailure == OnFailureDelete
}

// row returns the name of a row that belongs to the stack.
func (st *Stack) row(name string) string { return st.ID + "/" + name }

// Resource is the record of a logical resource.
type Resource struct {
	LogicalID, Type, PhysicalID string
	Status, Reason              string
	Updated                     time.Time

	Current  *Physical   `json:",omitempty"` // what the logical id refers to
	Former   *Physical   `json:",omitempty"` // a copy of Current from before the update that has touched it
	Obsolete []*Physical `json:",omitempty"` // replaced, and not yet deleted
	Epoch    int         // epoch of the stack when the resource was added

	Progress
}

// Progress describes how far a resource has come in one phase of its stack.
type Progress struct {
	Phase        int
	Step         stepKind `json:",omitempty"` // the step in progress, committed before it is executed
	StepID       string   `json:",omitempty"`
	Last         bool     `json:",omitempty"` // the resource is done when the step has succeeded
	Cleaned      bool     `json:",omitempty"` // Type.Cleanup has run
	Done, Failed bool     `json:",omitempty"`
}

// Physical is a resource of another service. While its ID is empty, the resource may or may not exist.
type Physical struct {
	State
	Token    string
	Spec     Spec
	Previous *Spec  `json:",omitempty"` // the earlier spec, kept until the update to Spec succeeds
	Ready    bool   `json:",omitempty"` // its creation has succeeded, and its deletion has not begun
	Imported bool   `json:",omitempty"`
	Disposal string `json:",omitempty"` // the UpdateReplacePolicy of an obsolete resource
}

// work is the fencing record that names the controller run which owns a stack.
type work struct {
	Owner string // random; names the [run] that may make calls and commits
}

// MaxStacks is the quota of an account's stacks.
var MaxStacks = quota.Define(quota.Spec{Name: "stacks", Default: 2000, Reason: "LimitExceededException"})

// The comments give each table's row name format. STACK is the stack ID.
var (
	stacks = table.Table[Stack]{ // STACK
		Prefix: "stack.s", Service: "cloudformation", Authority: stackAuthority,
		Resources: func(st *Stack, found func(string, tags.Set)) {
			if st.Status != DeleteComplete {
				found("stack/"+st.Name+"/"+st.ID, tags.FromMap(st.Tags))
			}
		},
	}
	names = table.Table[string]{ // name of a stack that is not deleted
		Prefix: "stack.n", Quota: MaxStacks, NoAuthority: true,
	}
	// A single row "", with the IDs of deleted stacks, oldest first.
	deleted    = table.Table[[]string]{Prefix: "stack.d", NoAuthority: true}
	working    = table.Table[work]{Prefix: "stack.w", NoAuthority: true}      // STACK
	wakeups    = table.Table[int]{Prefix: "stack.u", NoAuthority: true}       // STACK, while the stack has work
	exports    = table.Table[Export]{Prefix: "stack.x", NoAuthority: true}    // name of the export
	changeSets = table.Table[ChangeSet]{Prefix: "stack.c", NoAuthority: true} // id of the change set
	events     = table.Table[Event]{Prefix: "stack.e", NoAuthority: true}     // STACK/position
	drifts     = table.Table[Drift]{Prefix: "stack.f", NoAuthority: true}     // STACK/logical id
	// A [Claim]; the value is the owning stack's ARN.
	owners    = table.Table[string]{Prefix: "stack.o", NoAuthority: true}
	versions  = newSealed[Version]("stack.v")  // STACK/id of the version
	bodies    = newSealed[Body]("stack.t")     // the same
	resources = newSealed[Resource]("stack.r") // STACK/logical id
	signals   = newSealed[[]Signal]("stack.g") // STACK/token of a physical resource
)

// Declaration declares the rows of the package.
func Declaration() table.Declaration {
	return table.Join(stacks.Declaration(), names.Declaration(), deleted.Declaration(), working.Declaration(),
		wakeups.Declaration(), exports.Declaration(), changeSets.Declaration(), events.Declaration(),
		drifts.Declaration(), versions.Declaration(), bodies.Declaration(), resources.Declaration(),
		signals.Declaration(), owners.Declaration())
}

// sealed is a table whose records belong to stacks, and are encrypted as a whole with the master key.
type sealed[T any] struct{ table.Table[[]byte] }

func newSealed[T any](prefix string) sealed[T] {
	return sealed[T]{table.Table[[]byte]{
		Prefix: prefix, NoAuthority: true, Secrets: func(b *[]byte) []*[]byte { return []*[]byte{b} },
	}}
}

func (t *sealed[T]) put(s *Service, tx table.Tx, name string, record *T) error {
	text := iam.NewSecret(template.Text(record))
	return t.Put(tx, name, new(s.IAM.Sealer().Seal(string(t.Key(tx.Account, name)), text)))
}

// get returns nil if the record does not exist.
func (t *sealed[T]) get(s *Service, v kv.View, account, name string) (*T, error) {
	value, err := t.Get(v, account, name)
	if value == nil {
		return nil, err
	}
	return t.open(s, account, name, *value)
}

func (t *sealed[T]) open(s *Service, account, name string, value []byte) (*T, error) {
	text, err := s.IAM.Sealer().Open(string(t.Key(account, name)), value)
	if err != nil {
		return nil, fmt.Errorf("a row of %s: %w", t.Prefix, err)
	}
	record, d := new(T), json.NewDecoder(strings.NewReader(text.Reveal()))
	d.UseNumber()
	return record, d.Decode(record)
}

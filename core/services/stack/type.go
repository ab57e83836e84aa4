package stack

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// Principal is the name of the service in trust policies and in aws:CalledVia.
const Principal = "cloudformation.amazonaws.com"

// Cloud is the interface from stacks to other services. Calls are made as the given principal. An internal error, or
// one of kind errs.Unavailable, may be transient; the message of any other error is shown to the tenant.
type Cloud interface {
	// Type returns a resource type, or nil if the server lacks the type.
	Type(name string) *Type
	// CheckPolicies is like Type.Check for the CreationPolicy and the UpdatePolicy of any type.
	CheckPolicies(kind string, spec *Spec) []template.Problem
	// Lookup is template.Scope.Lookup, except for exports and outputs. It has these further functions:
	//
	//	ssm-secure, secretsmanager  key of a dynamic reference
	//	exists                      type of parameters, value; fails if there is no such resource
	//	object                      URL of S3; returns at most template.MaxBytes of text
	//	alarm                       ARN; returns the alarm's state
	Lookup(ctx context.Context, who iam.Principal, function string, args ...string) (any, error)
	// Publish sends a message to a topic.
	Publish(ctx context.Context, who iam.Principal, topic, subject, message string) error
}

// A Step is a handler that acts on a resource. It may be rerun from the start at any time, and then sees only the
// changes to the request that earlier completed calls made. It returns [ErrPending] to be polled again. Other errors
// are treated as described for [Cloud].
type Step func(context.Context, *Request) error

// ErrPending means that a [Step] is still in progress. The step must fail by itself when Request.Elapsed gets too long.
var ErrPending = errors.New("the resource is not ready")

// Type implements a CloudFormation resource type. Nil functions are skipped.
type Type struct {
	// Check returns the unsupported parts of a resource declaration. Values may be template.Opaque (unknown or masked).
	// The paths are relative to the declaration.
	Check func(t *template.Template, logicalID string, spec *Spec) []template.Problem
	// HasAttribute reports whether Fn::GetAtt can ask for an attribute.
	HasAttribute func(name string) bool
	// Replaces reports whether the change of a property needs a new resource. Values may be opaque.
	Replaces func(property string, before, after *Spec) bool

	// Prepare runs before the intent to create is committed, and changes nothing but the request. It fails with the
	// kind errs.Exists if Find could later mistake an existing resource for the new one.
	Prepare Step
	// Create makes the resource by one call, and sets the ID. If it fails without an ID, and not with an internal
	// error, it has made nothing.
	Create Step
	// Find sets the ID if an earlier Create, whose result was lost, has created the resource.
	Find Step
	// Apply completes a new resource, or changes a resource from Previous to Spec. It waits until the resource works,
	// and sets the attributes. In a rollback, Previous may have been applied only in part.
	Apply Step
	// Resumable reports whether Apply can complete a resource whose creation has failed. Otherwise the next update
	// deletes the resource and creates it again.
	Resumable func(context.Context, *Request) (bool, error)
	// Diverged reports whether a rollback must call Apply although the properties are those of the stable version.
	// Failed updates may have changed a property and changed it back, which does not always restore the resource.
	Diverged func(*Request) bool
	// Claim returns the [Claim] that another stack would need to create a resource with the same ID.
	Claim func(context.Context, *Request) string
	// Cleanup runs after each update of the stack and after its rollback, for a resource that stays.
	Cleanup Step
	// Delete waits until the resource is gone. It succeeds if the resource was gone before.
	Delete Step
	// Read sets the attributes, and returns the properties that it can observe, in the form of Spec.Properties. A
	// property without a value is nil. The error has the kind errs.NotFound if the resource is gone. A type without
	// Read supports neither drift detection nor import.
	Read func(context.Context, *Request) (template.Object, error)

	// Identifier lists the properties that identify a resource to import. Identify sets the ID from their values.
	Identifier []string
	Identify   func(ctx context.Context, r *Request, identifier map[string]string) error

	NameProperty string   // gives the resource a custom name
	Volatile     []string // attributes that an update in place may change; "" is the Ref, and "*" stands for all
	Live         []string // attributes that other resources change, and that Fn::GetAtt therefore gets by Read
	Tagged       bool     // gets the tags of the stack
	DeleteFirst  bool     // a replacement deletes the old resource before it creates the new one
	AlwaysUpdate bool     // every update of the stack calls Apply
	Snapshots    bool     // supports the policy Snapshot
	// NoSecrets leaves dynamic references to secrets unresolved, because the properties are sent to a third party.
	NoSecrets bool
	// SecureStringProperty is the only property that may refer to ssm-secure.
	SecureStringProperty string
	// Capability returns the capability that a declaration needs, or "". The intrinsic functions in properties have not
	// been evaluated.
	Capability func(properties any) string
}

// Spec is the evaluated declaration of a resource. Its values must not be changed.
type Spec struct {
	Properties template.Object `json:",omitempty"`
	// Masked holds the properties with secrets Hidden. It is nil if they have none.
	Masked                                 template.Object   `json:",omitempty"`
	Metadata, CreationPolicy, UpdatePolicy any               `json:",omitempty"`
	DeletionPolicy, UpdateReplacePolicy    string            `json:",omitempty"`
	Tags                                   map[string]string `json:",omitempty"` // tags of the stack
	// Includes implicit dependencies from intrinsic functions.
	DependsOn []string `json:",omitempty"`
	Imports   []string `json:",omitempty"` // names of exports
}

// Shown returns the properties without secrets.
func (s *Spec) Shown() template.Object {
	if s.Masked != nil {
		return s.Masked
	}
	return s.Properties
}

// State is the data that steps persist about a physical resource.
type State struct {
	ID         string          // the physical id
	Attributes template.Object `json:",omitempty"` // the attribute "" replaces the ID as the Ref
	// Confidential names the attributes that are secrets.
	Confidential []string          `json:",omitempty"`
	Memo         map[string]string `json:",omitempty"` // for the type's own use
	// Claims are the names that no other stack may use; see [Claim]. A claim that a step adds is either acquired before
	// the next call or removed from this list.
	Claims []string `json:",omitempty"`
}

// Request is the argument of a [Step].
type Request struct {
	State // the step may change this; its maps are not nil

	Who             iam.Principal
	Stack           *Stack
	LogicalID, Type string
	// Token is random, and the same for the life of the physical resource. StepID is random, and the same for all
	// calls of one creation, update or deletion. Each has 26 capital letters and digits.
	Token, StepID string
	Spec                        // with the secrets of dynamic references, except in Delete, Find and Read
	Previous      *Spec         // nil unless the resource is being updated
	RollingBack   bool          // also while a failed update is reverted before the next one
	Snapshot      bool          // Delete must take a snapshot first
	Elapsed       time.Duration // since the first call with this StepID, or since a restart

	// Stable is the resource's state in the last stable version of the stack. It is set only if an update returns to
	// the properties of that version.
	Stable *State

	// Replaced is set by an Apply that has made a new resource. The old resource is deleted in the cleanup.
	Replaced bool
	// Deleting is set by a Delete once the service has begun the deletion. If Delete fails after that, a rollback
	// finishes the deletion and creates the resource again.
	Deleting bool
	// Notes become events. StatusReason becomes the reason of the event that ends the step.
	Notes        []string
	StatusReason string

	secrets []string
}

func (step Step) call(ctx context.Context, r *Request) (err error) {
	if step == nil {
		return nil
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%s panicked: %v\n%s", r.Type, p, debug.Stack())
		}
	}()
	return step(ctx, r)
}

// transient reports whether err may go away on a retry. The failed call may still have taken effect.
func transient(err error) bool {
	return errs.OfServer(err) || errs.KindOf(err) == errs.Unavailable || errs.KindOf(err) == errs.Canceled
}

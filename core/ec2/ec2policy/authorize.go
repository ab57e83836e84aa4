// Package ec2policy authorizes actions on EC2's resources with IAM. It knows the ARNs and the condition keys of the
// resources, as AWS's Service Authorization Reference defines them.
//
// # Guarantees
//
//   - An action is allowed only if it is allowed on each of its resources separately. See Resource.DenyOnly.
//   - Authorization fails closed if the condition keys cannot be read. Without the keys a Deny might not match.
//   - A resource that does not exist, or belongs to another account, has no keys and causes no error. So a caller
//     without permission does not learn what exists.
//
// # Dependencies
//
// IAM, and the services that own the resources.
//
// # Out of scope
//
// Any protocol, and which resources an action affects: its caller lists them.
package ec2policy

import (
	"context"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/ec2/keypair"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Config holds the dependencies and settings of an Authorizer.
type Config struct {
	Region    string
	IAM       *iam.Service
	Tags      *tags.Service
	Network   *network.Service
	KeyPairs  *keypair.Service
	Compute   *compute.Service
	Images    *image.Service
	Snapshots *snapshot.Service
}

// Authorizer authorizes actions on EC2 resources. It is safe for concurrent use.
type Authorizer struct{ cfg Config }

// New returns an Authorizer.
func New(cfg Config) *Authorizer { return &Authorizer{cfg} }

// Caller is a principal with the condition keys of its request, such as aws:SourceIp.
type Caller struct {
	iam.Principal
	Keys   Keys
	Action string // action of the request, such as "CreateFleet"; empty in background work
}

// Author returns the caller in a form that can be stored and later passed to Resume.
func (c Caller) Author() iam.Author {
	return iam.Author{Principal: c.Ref(), Keys: iam.RequestKeys(c.Keys)}
}

// Resume returns a stored caller with its current permissions. If the caller was deleted, the error is of kind Denied.
func (a *Authorizer) Resume(ctx context.Context, author iam.Author) (Caller, error) {
	who, err := a.cfg.IAM.Resume(ctx, author)
	return Caller{Principal: who, Keys: Keys(author.Keys)}, err
}

// Keys holds the values of condition keys, by lower-case name.
type Keys map[string][]string

// Set sets the key ec2:name, unless there is no value.
func (k Keys) Set(name string, values ...string) {
	if len(values) > 0 && values[0] != "" {
		k["ec2:"+name] = values
	}
}

// Any is the ID of a resource that an action is about to create.
const Any = "*"

// Resource is a resource that an action affects.
type Resource struct {
	Type string // as in ARNs, such as "security-group"
	ID   string // as in ARNs, which contain the names of key pairs and placement groups
	Keys Keys
	// Tags are the tags that the resource has. Describe sets them.
	Tags []tags.Tag
	// RequestTags are the tags that the request puts on the resource or removes from it.
	RequestTags []tags.Tag
	// DenyOnly indicates that the resource needs no Allow. Earlier releases did not authorize it, so working policies
	// may not name it.
	DenyOnly bool
}

// Denial is the error for an action that IAM did not allow. It wraps IAM's error.
type Denial struct {
	Action, ARN string
	Keys        Keys
	Err         error
}

func (d *Denial) Error() string { return d.Action + " on " + d.ARN + ": " + d.Err.Error() }

// Unwrap returns IAM's error.
func (d *Denial) Unwrap() error { return d.Err }

// ARN returns the ARN of a resource in an account.
func (a *Authorizer) ARN(account, resourceType, id string) string {
	return arn.Format("ec2", a.cfg.Region, account, resourceType+"/"+id)
}

// policyARN is like ARN, but omits the account of images and snapshots, because they can be shared.
func (a *Authorizer) policyARN(account, resourceType, id string) string {
	if resourceType == "image" || resourceType == "snapshot" {
		account = ""
	}
	return a.ARN(account, resourceType, id)
}

// keysOf returns the keys of the caller, of a resource, and of the tags in a request.
func (a *Authorizer) keysOf(c Caller, ofResource Keys, requestTags []tags.Tag) Keys {
	keys := Keys{"ec2:region": {a.cfg.Region}}
	maps.Copy(keys, c.Keys)
	maps.Copy(keys, ofResource)
	var zoneIDs []string
	for _, zone := range keys["ec2:availabilityzone"] {
		if id := a.cfg.Network.ZoneID(zone); id != "" {
			zoneIDs = append(zoneIDs, id)
		}
	}
	keys.Set("availabilityzoneid", zoneIDs...)
	tags.AddRequest(keys, requestTags...)
	return keys
}

func (a *Authorizer) decide(ctx context.Context, c Caller, action, arn string, keys Keys) error {
	action = "ec2:" + action
	err := a.cfg.IAM.Authorize(ctx, iam.Request{Principal: c.Principal, Action: action, Resource: arn, Context: keys})
	if err != nil {
		return &Denial{Action: action, ARN: arn, Keys: keys, Err: err}
	}
	return nil
}

// Authorize returns a [Denial] unless the caller may perform an action, such as "RunInstances", on all resources.
// Without resources, the action is decided for the resource "*".
func (a *Authorizer) Authorize(ctx context.Context, c Caller, action string, resources ...Resource) error {
	if len(resources) == 0 {
		return a.decide(ctx, c, action, "*", a.keysOf(c, nil, nil))
	}
	for _, r := range resources {
		arn, keys := a.policyARN(c.AccountID, r.Type, r.ID), a.keysOf(c, r.Keys, r.RequestTags)
		err := a.decide(ctx, c, action, arn, keys)
		// An implicit deny is ignored for a DenyOnly resource. Any other error fails the check.
		if d := iam.DenialOf(err); err != nil && (d == nil || d.Explicit || !r.DenyOnly) {
			return err
		}
	}
	return nil
}

// AuthorizeTagging returns a [Denial] unless the caller may tag the resources that an action creates (EC2 User Guide,
// "Grant permission to tag resources during creation"). The tags are given by resource type.
func (a *Authorizer) AuthorizeTagging(ctx context.Context, c Caller, action string, given map[string][]tags.Tag) error {
	for _, resourceType := range slices.Sorted(maps.Keys(given)) {
		if resourceType == "" {
			continue
		}
		r := Resource{
			Type: resourceType, ID: Any, Keys: Keys{"ec2:createaction": {action}}, RequestTags: given[resourceType],
		}
		if err := a.Authorize(ctx, c, "CreateTags", r); err != nil {
			return err
		}
	}
	return nil
}

// AuthorizeBlocks returns a [Denial] unless the caller may read the blocks of an image's snapshots through the EBS
// direct APIs. With onlyExplicit, only an explicit Deny fails the check.
func (a *Authorizer) AuthorizeBlocks(ctx context.Context, c Caller, imageID string, onlyExplicit bool) error {
	img, err := a.cfg.Images.Image(ctx, c.AccountID, imageID)
	if err != nil {
		return StoreFailure(err) // the action reports an image that does not exist
	}
	var snapshots []Resource
	for _, m := range img.Mappings() {
		if m.Snapshot != "" {
			snapshots = append(snapshots, Resource{Type: "snapshot", ID: m.Snapshot})
		}
	}
	if err := a.Describe(ctx, c.AccountID, snapshots); err != nil {
		return err
	}
	return a.authorizeBlocks(ctx, c, snapshots, onlyExplicit)
}

// CheckNewBlocks returns a [Denial] if a policy explicitly denies the caller read access to the blocks of a new,
// untagged snapshot.
func (a *Authorizer) CheckNewBlocks(ctx context.Context, c Caller) error {
	return a.authorizeBlocks(ctx, c, []Resource{{Type: "snapshot", ID: Any}}, true)
}

func (a *Authorizer) authorizeBlocks(ctx context.Context, c Caller, snapshots []Resource, onlyExplicit bool) error {
	for _, r := range snapshots {
		arn, keys := a.policyARN(c.AccountID, r.Type, r.ID), a.keysOf(c, r.Keys, nil)
		for _, action := range []string{"ebs:ListSnapshotBlocks", "ebs:GetSnapshotBlock"} {
			err := a.cfg.IAM.Authorize(ctx, iam.Request{
				Principal: c.Principal, Action: action, Resource: arn, Context: keys,
			})
			if d := iam.DenialOf(err); err != nil && (d == nil || d.Explicit || !onlyExplicit) {
				return &Denial{Action: action, ARN: arn, Keys: keys, Err: err}
			}
		}
	}
	return nil
}

// RecordCall adds to the audit log an instance action that a service performed or was denied; see [iam.ServiceCall].
func RecordCall(ctx context.Context, c Caller, action, instance string, err error) {
	iam.BeginServiceCall(ctx, &c.Principal, "ec2:"+action).End(map[string]any{"InstanceId": []any{instance}}, nil, err)
}

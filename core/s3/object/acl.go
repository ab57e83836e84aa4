package object

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Permission is the permission that a grant of an access control list gives.
type Permission uint8

// The permissions. Their numbers are stored.
const (
	PermRead        Permission = 1
	PermWrite       Permission = 2
	PermReadACP     Permission = 3
	PermWriteACP    Permission = 4
	PermFullControl Permission = 5
)

var permissionNames = [...]string{
	PermRead: "READ", PermWrite: "WRITE", PermReadACP: "READ_ACP", PermWriteACP: "WRITE_ACP",
	PermFullControl: "FULL_CONTROL",
}

// String returns the S3 name of p.
func (p Permission) String() string {
	if int(p) < len(permissionNames) {
		return permissionNames[p]
	}
	return ""
}

// ParsePermission returns the permission with an S3 name.
func ParsePermission(s string) (Permission, bool) {
	for p, name := range permissionNames {
		if name == s && name != "" {
			return Permission(p), true
		}
	}
	return 0, false
}

// Group is a predefined group of grantees.
type Group uint8

// The groups. Their numbers are stored.
const (
	NoGroup            Group = 0
	AllUsers           Group = 1 // everyone, with or without a signed request
	AuthenticatedUsers Group = 2 // everyone with a signed request
	LogDelivery        Group = 3 // the service that delivers server access logs
)

var groupURIs = [...]string{
	AllUsers:           "http://acs.amazonaws.com/groups/global/AllUsers",
	AuthenticatedUsers: "http://acs.amazonaws.com/groups/global/AuthenticatedUsers",
	LogDelivery:        "http://acs.amazonaws.com/groups/s3/LogDelivery",
}

// URI returns the URI of g in S3.
func (g Group) URI() string {
	if int(g) < len(groupURIs) {
		return groupURIs[g]
	}
	return ""
}

// ParseGroup returns the group with a URI.
func ParseGroup(uri string) (Group, bool) {
	for g, name := range groupURIs {
		if name == uri && name != "" {
			return Group(g), true
		}
	}
	return NoGroup, false
}

// Grant gives a permission to a grantee: a group, or the account with a canonical ID.
type Grant struct {
	Permission  Permission
	Group       Group
	CanonicalID string
	DisplayName string // display name of the account; set only when an ACL is read
}

// MaxGrants is the maximum number of grants in an access control list, as in S3.
const MaxGrants = 100

// ACL is an access control list as callers read it.
type ACL struct {
	Owner     Owner
	Grants    []Grant
	VersionID string // version ID of the object that the ACL belongs to
}

// ACLInput is the access control list of a request: none, the name of a canned ACL, or grants.
type ACLInput struct {
	Canned string
	Grants []Grant
	Given  bool   // the request has a list of grants, which may be empty
	Owner  string // canonical ID of the owner in the document; "" if it specifies none
	// the grants came from headers, whose error messages name grantee fields differently than XML documents
	ByName bool
}

// IsZero reports whether the request has no access control list.
func (in *ACLInput) IsZero() bool { return in.Canned == "" && !in.Given }

// awsExec is the canonical ID of the account that the canned ACL aws-exec-read lets read. EC2 uses it to fetch bundles
// of images.
const awsExec = "6aa5a366c34c1cbe25dc49211496e913e0351eb0e8c37aa3477e40942ec6b97c"

// cloudFrontLogs is the canonical ID by which CloudFront delivers logs. No Aureole account has it, so a grant to it has
// no effect.
const cloudFrontLogs = "c4c1ede66af53448b93c283ce9448c4ba468c9432aa01d700d3878632f77d2d0"

// grantList is the grants of an access control list, in the order they were given. Nil stands for the default ACL,
// which gives the owner full control and nobody else anything. Most objects have that ACL, so it is not stored.
type grantList []Grant

// encode returns the stored form of the ACL: the number of grants, then for each its permission, its group and, if it
// has no group, its canonical ID.
func (l grantList) encode() []byte {
	if l == nil {
		return nil
	}
	b := binary.AppendUvarint(make([]byte, 0, 8+68*len(l)), uint64(len(l)))
	for i := range l {
		g := &l[i]
		b = append(b, byte(g.Permission), byte(g.Group))
		if g.Group == NoGroup {
			b = binary.AppendUvarint(b, uint64(len(g.CanonicalID)))
			b = append(b, g.CanonicalID...)
		}
	}
	return b
}

// decodeGrants decodes the output of encode. Empty data is the nil list.
func decodeGrants(data []byte) (grantList, error) {
	if len(data) == 0 {
		return nil, nil
	}
	r := rows.Decoder{Rest: data}
	// Each grant takes at least 2 bytes, which bounds the count.
	n := r.Count(2)
	if n > MaxGrants {
		r.Fail("too many grants")
	}
	l := make(grantList, 0, min(n, MaxGrants))
	for range n {
		g := Grant{Permission: Permission(r.Byte()), Group: Group(r.Byte())}
		if g.Group == NoGroup {
			g.CanonicalID = string(r.Bytes(r.Count(1)))
		}
		if r.Err == nil && (g.Permission.String() == "" || g.Group != NoGroup && g.Group.URI() == "") {
			r.Fail("unknown grant")
		}
		if r.Err != nil {
			return nil, r.Err
		}
		l = append(l, g)
	}
	if len(r.Rest) != 0 {
		r.Fail("odd grants")
	}
	return l, r.Err
}

// toACL returns the ACL in the form that callers read.
func (az *authorizer) toACL(ctx context.Context, l grantList, owner Owner) ACL {
	acl := ACL{Owner: owner}
	l = l.explicit(owner)
	if az.dialect.GrantsByGrantee {
		l = l.byGrantee()
	}
	for _, g := range l {
		if g.Group == NoGroup {
			switch {
			case g.CanonicalID == owner.CanonicalID:
				g.DisplayName = owner.DisplayName
			case g.CanonicalID == awsExec:
				// This is Amazon's display name for that account.
				g.DisplayName = "za-team"
			default:
				if a, err := az.iam.AccountByCanonicalID(ctx, g.CanonicalID); err == nil {
					g.DisplayName = a.DisplayName
				}
			}
		}
		acl.Grants = append(acl.Grants, g)
	}
	return acl
}

// explicit returns the grants, expanding nil to the default ACL's single grant.
func (l grantList) explicit(owner Owner) grantList {
	if l == nil {
		return ownerOnly(owner)
	}
	return l
}

// byGrantee returns the list sorted by canonical ID. Groups have none and come first.
func (l grantList) byGrantee() grantList {
	l = slices.Clone(l)
	slices.SortStableFunc(l, func(a, b Grant) int { return strings.Compare(a.CanonicalID, b.CanonicalID) })
	return l
}

func ownerOnly(owner Owner) grantList {
	return grantList{{Permission: PermFullControl, CanonicalID: owner.CanonicalID}}
}

// public reports whether the ACL grants anything to everyone.
func (l grantList) public() bool {
	for i := range l {
		if l[i].Group == AllUsers || l[i].Group == AuthenticatedUsers {
			return true
		}
	}
	return false
}

// onlyOwner reports whether the ACL grants nothing to anyone but its owner.
func (l grantList) onlyOwner(owner Owner) bool {
	for i := range l {
		if l[i].Group != NoGroup || l[i].CanonicalID != owner.CanonicalID {
			return false
		}
	}
	return true
}

// allows reports whether the ACL gives a principal the permission on a resource that the given account owns. A grant to
// an account applies to its root user only. Users of the owning account get their permissions from policies.
func (l grantList) allows(who *iam.Principal, want Permission, owner string, ignorePublic bool) bool {
	for i := range l {
		g := &l[i]
		if g.Permission != want && g.Permission != PermFullControl {
			continue
		}
		switch g.Group {
		case AllUsers:
			if !ignorePublic {
				return true
			}
		case AuthenticatedUsers:
			if !ignorePublic && !who.Anonymous {
				return true
			}
		case NoGroup:
			if !who.Anonymous && g.CanonicalID == who.CanonicalID && (who.Root || who.AccountID != owner) {
				return true
			}
		}
	}
	return false
}

// grants returns the ACL that a request asks for, for a resource of owner in a bucket of bucketOwner.
func (az *authorizer) grants(ctx context.Context, in *ACLInput, owner, bucketOwner Owner) (grantList, error) {
	if !in.Given {
		return canned(in.Canned, owner, bucketOwner)
	}
	if in.Owner != "" && in.Owner != owner.CanonicalID {
		return nil, errs.New(errs.Denied, iam.AccessDenied, "Access Denied")
	}
	if err := az.checkGrants(ctx, in); err != nil {
		return nil, err
	}
	l := make(grantList, 0, len(in.Grants))
	for _, g := range in.Grants {
		g.DisplayName = ""
		l = append(l, g)
	}
	// The default ACL is represented by nil.
	if len(l) == 1 && l[0] == ownerOnly(owner)[0] {
		return nil, nil
	}
	return l, nil
}

// checkGrants rejects grants that no ACL can have, and an owner that does not exist. Amazon does this before it checks
// whether access control lists are enabled.
func (az *authorizer) checkGrants(ctx context.Context, in *ACLInput) error {
	if len(in.Grants) > MaxGrants {
		return errs.New(errs.Invalid, MalformedACL, "An access control list can have at most %d grants", MaxGrants)
	}
	if in.Owner != "" {
		if _, err := az.iam.AccountByCanonicalID(ctx, in.Owner); errors.Is(err, iam.ErrUnreadable) {
			return err
		} else if err != nil {
			return badGrantee(in, in.Owner)
		}
	}
	for i := range in.Grants {
		g := &in.Grants[i]
		if g.Permission.String() == "" {
			return errs.New(errs.Invalid, MalformedACL, "")
		}
		// Groups and these well-known IDs have no account to look up.
		if g.Group != NoGroup || g.CanonicalID == awsExec || g.CanonicalID == cloudFrontLogs ||
			g.CanonicalID == iam.AnonymousCanonicalID {
			continue
		}
		if _, err := az.iam.AccountByCanonicalID(ctx, g.CanonicalID); errors.Is(err, iam.ErrUnreadable) {
			return err
		} else if err != nil {
			return badGrantee(in, g.CanonicalID)
		}
	}
	return nil
}

func badGrantee(in *ACLInput, id string) error {
	e := errs.New(errs.Invalid, InvalidArgument, "Invalid id")
	e.Detail = map[string]string{"ArgumentName": "CanonicalUser/ID", "ArgumentValue": id}
	if in.ByName {
		e.Detail["ArgumentName"] = "id"
	}
	return e
}

// canned returns the grants of a canned ACL. A name means the same for objects and buckets, where it has a meaning for
// both. Groups come before the owner. The order has no effect on access, but readers mostly look for whether an ACL is
// public. ACLs that are given as grants keep their order.
func canned(name string, owner, bucketOwner Owner) (grantList, error) {
	l := ownerOnly(owner)
	group := func(g Group, perms ...Permission) grantList {
		given := make(grantList, 0, len(perms)+1)
		for _, p := range perms {
			given = append(given, Grant{Permission: p, Group: g})
		}
		return append(given, l...)
	}
	bucketOwners := func(p Permission) grantList {
		if owner.AccountID == bucketOwner.AccountID {
			return nil
		}
		return append(l, Grant{Permission: p, CanonicalID: bucketOwner.CanonicalID})
	}
	switch name {
	case "", "private":
		return nil, nil
	case "public-read":
		return group(AllUsers, PermRead), nil
	case "public-read-write":
		return group(AllUsers, PermRead, PermWrite), nil
	case "authenticated-read":
		return group(AuthenticatedUsers, PermRead), nil
	case "log-delivery-write":
		return group(LogDelivery, PermWrite, PermReadACP), nil
	case "aws-exec-read":
		return append(l, Grant{Permission: PermRead, CanonicalID: awsExec}), nil
	case cannedBucketOwnerRead:
		return bucketOwners(PermRead), nil
	case cannedBucketOwnerFull:
		return bucketOwners(PermFullControl), nil
	}
	return nil, invalidArgument("Unknown canned ACL")
}

// The canned ACLs that depend on the owner of the object's bucket.
const (
	cannedBucketOwnerRead = "bucket-owner-read"
	cannedBucketOwnerFull = "bucket-owner-full-control"
)

package policy

import (
	"context"
	"slices"
	"strings"
)

// unsupportedKeys are the condition keys that AWS or Eucalyptus would supply for requests that this server accepts, but
// that this server does not. A key of a missing feature, such as ec2:OutpostArn, does not belong here: AWS also omits
// it unless the feature is used, so a statement with such a key means the same in both clouds.
var unsupportedKeys = [...]string{
	"aws:sourcevpcarn", "aws:vpceaccount", "aws:vpceorgid", "aws:vpceorgpaths",
	"signin:oauthclientauthentication", "signin:oauthclientid", "signin:oauthgranttype", "signin:oauthredirecturi",
	"sts:roleauthorizedbyidp",
	"ec2:expirationtime", "ec2:keepalive", "ec2:targetimage", // for compatibility with Eucalyptus
}

type restoreKey struct{}

type restore struct {
	previous string
	warn     func(unsupported string)
}

// WithRestore returns the context for a rollback that restores a policy stored by an earlier version. No client can set
// it. CheckEnforceable then accepts the unsupported condition keys and ARNs that occur in the text previous, and calls
// warn for each.
func WithRestore(ctx context.Context, previous string, warn func(unsupported string)) context.Context {
	return context.WithValue(ctx, restoreKey{}, restore{previous, warn})
}

// restored reports whether ctx is a rollback (see WithRestore) whose previous policy contains the unsupported key or
// ARN. If so, it emits the warning.
func restored(ctx context.Context, unsupported string) bool {
	r, ok := ctx.Value(restoreKey{}).(restore)
	if !ok || !strings.Contains(r.previous, unsupported) {
		return false
	}
	r.warn(unsupported)
	return true
}

// CheckEnforceable returns an error that wraps ErrMalformed if a new document has a restriction that this server would
// ignore. AWS's APIs cannot return a warning, so only an error reaches the author.
//
// Parse does not make this check, because stored documents must keep working.
func (d *Document) CheckEnforceable(ctx context.Context) error {
	for i := range d.Statements {
		s := &d.Statements[i]
		for _, c := range s.Conditions {
			// An Allow whose condition is false without the key grants nothing, and so is harmless.
			if slices.Contains(unsupportedKeys[:], c.Key) &&
				(s.Effect == Deny || c.holds(new(Request), Allow, false)) && !restored(ctx, c.Name) {
				return malformed("Statement %d cannot be enforced, because this server does not support the condition "+
					"key %s. Use another condition key.", i+1, c.Name)
			}
		}
		if arn := s.EucalyptusRestriction(); arn != "" && !restored(ctx, arn) {
			return malformed("Statement %d cannot be enforced, because %.300s matches no resource. Give the ARN a "+
				"region and an account, or * for each, and use a resource type of AWS.", i+1, arn)
		}
	}
	return nil
}

// EucalyptusRestriction returns an ARN by which the statement takes permissions away, and that matches resources only
// in Eucalyptus. It returns "" if there is none.
func (s *Statement) EucalyptusRestriction() string {
	var patterns []string
	if s.restricts(s.NotResource) {
		patterns = slices.Clone(s.Resources)
	}
	for _, c := range s.Conditions {
		if t, _ := operatorTest(c.Operator.Test); s.restricts(t.negated) {
			patterns = append(patterns, c.Values...)
		}
	}
	for _, pattern := range patterns {
		if a, ok := splitARN(pattern); ok && (a.lacksRegion() || a.lacksAccount() || a.hasEucalyptusType()) {
			return pattern
		}
	}
	return ""
}

// restricts reports whether a value takes permissions away when it matches. negated indicates that the value is in a
// Not element or belongs to a negated operator.
func (s *Statement) restricts(negated bool) bool { return (s.Effect == Deny) != negated }

// arnPattern is a parsed ARN pattern. Fields that a final wildcard covers are "*".
type arnPattern struct{ partition, service, region, account, resource string }

func splitARN(pattern string) (a arnPattern, ok bool) {
	if !strings.HasPrefix(pattern, "arn:") {
		return a, false
	}
	// The colon in a policy variable separates no fields.
	masked := policyVariable.ReplaceAllStringFunc(pattern, func(v string) string { return strings.Repeat("x", len(v)) })
	f, at := [...]string{"*", "*", "*", "*", "*", "*"}, 0
	fields := strings.SplitN(masked, ":", len(f))
	for i, field := range fields {
		f[i] = pattern[at : at+len(field)]
		at += len(field) + 1
	}
	if last := len(fields) - 1; last < len(f)-1 {
		head, tail, wild := strings.Cut(f[last], "*")
		if !wild {
			return a, false
		}
		// In a short pattern, the wildcard spans the missing fields. Text after it ends the resource.
		f[last], f[len(f)-1] = head+"*", "*"+tail
	}
	return arnPattern{f[1], f[2], f[3], f[4], f[5]}, true
}

func (a arnPattern) String() string {
	return strings.Join([]string{"arn", a.partition, a.service, a.region, a.account, a.resource}, ":")
}

// typeAndID splits the resource of an EC2 ARN. For other services, both results are empty.
func (a arnPattern) typeAndID() (resourceType, id string) {
	i := strings.IndexAny(a.resource, "/*")
	if a.service != "ec2" || i < 0 {
		return "", ""
	}
	return strings.ToLower(a.resource[:i]), strings.TrimPrefix(a.resource[i:], "/")
}

func (a arnPattern) hasEucalyptusType() bool {
	t, _ := a.typeAndID()
	return t == "vmtype" || t == "availabilityzone" || t == "securitygroup" || t == "keypair" || t == "address"
}

// shareable reports whether the pattern is for images or snapshots, whose ARNs have no account at AWS.
func (a arnPattern) shareable() bool {
	t, _ := a.typeAndID()
	return t == "image" || t == "snapshot"
}

func (a arnPattern) regional() bool {
	switch a.service {
	case "acm", "autoscaling", "cloudformation", "dlm", "ec2", "elasticloadbalancing", "kms", "logs", "rbin",
		"secretsmanager", "sns", "sqs", "ssm":
		return true
	}
	return a.service == "cloudwatch" && !strings.HasPrefix(a.resource, "dashboard")
}

func (a arnPattern) lacksRegion() bool { return a.region == "" && a.regional() }

func (a arnPattern) lacksAccount() bool {
	switch {
	case a.account != "" || a.shareable():
		return false
	case a.service == "ssm", a.service == "ec2" && a.resource == "*": // public parameters and images have no account
		return a.region == ""
	}
	return a.regional() || a.service == "iam" || a.service == "sts"
}

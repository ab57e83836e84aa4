package object

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// withoutExistingTags are the actions that do not support the condition key s3:ExistingObjectTag. Source: S3 User
// Guide, "Tagging and access control policies".
var withoutExistingTags = [...]string{actPutObject, actDeleteObject, actDeleteObjectVersion}

// ReliesOnAbsentTags reports whether a statement makes writes or deletes conditional on the tags of the existing
// object, which those requests do not have.
func ReliesOnAbsentTags(s policy.Statement) bool {
	alone := policy.Document{Statements: []policy.Statement{s}}
	return alone.LooksAt(existingTag) && slices.ContainsFunc(withoutExistingTags[:], func(action string) bool {
		// The statement covers the action if a pattern matches it or, with NotAction, if none does.
		return s.NotAction != slices.ContainsFunc(s.Actions, func(pattern string) bool {
			return policy.Matches(strings.ToLower(pattern), strings.ToLower(action))
		})
	})
}

// EachPolicy calls found for the policy of each bucket of an account. It is for operators and does not authorize.
func (s *ConfigService) EachPolicy(
	ctx context.Context, account string, found func(arn string, d *policy.Document),
) error {
	names, err := s.catalog.bucketNames(ctx, rows.AccountPrefix(account))
	if err != nil {
		return err
	}
	for _, name := range names {
		if b, err := s.catalog.loadBucket(ctx, name); err == nil && b.settings.policy != nil {
			found(arnPrefix+name, b.settings.policy)
		} else if err != nil && errs.KindOf(err) != errs.NotFound { // the bucket may be being created or deleted
			return err
		}
	}
	return nil
}

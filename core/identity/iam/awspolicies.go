package iam

import (
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base32"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// awsAccount is the account field in the ARNs of AWS's managed policies.
const awsAccount = "aws"

// MaxAddedPolicies is the maximum number of AWS's policies that the operator may add.
const MaxAddedPolicies = 500

// awsPoliciesText has a line for each policy. Its header describes the columns.
//
//go:embed awspolicies.tsv
var awsPoliciesText string

// builtIn is the document of a policy that is built in.
type builtIn struct {
	text   string
	parsed func() *policy.Document // parses on first use, because few policies are used and the start must be quick
}

// awsPolicies returns the managed policies of AWS that are built in, by name.
var awsPolicies = sync.OnceValue(func() map[string]*managedRecord {
	const created = 1423161600 // 2015-02-05, when AWS created the first ones
	policies := map[string]*managedRecord{}
	for line := range strings.Lines(awsPoliciesText) {
		if line[0] == '#' {
			continue
		}
		columns := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		p, b := newAWSPolicy(columns[0]), &builtIn{text: columns[3]}
		p.ID = cmp.Or(columns[1], p.ID)
		b.parsed = sync.OnceValue(func() *policy.Document {
			doc, _ := parseStored(p.arn, []byte(b.text), policy.Identity) // a test parses them all
			return doc
		})
		p.Description, p.Created, p.builtIn = columns[2], created, b
		p.Default, p.Versions = 1, []versionRecord{{Number: 1, Created: created}}
		policies[p.Name] = p
	}
	return policies
})

// newAWSPolicy returns a record without versions. name is the ARN, or what follows "policy/" in it.
func newAWSPolicy(name string) *managedRecord {
	name = "/" + strings.TrimPrefix(name, KindPolicy.ARN(awsAccount, "/", ""))
	end, sum := strings.LastIndexByte(name, '/')+1, sha256.Sum256([]byte(name))
	p := &managedRecord{entityRecord: entityRecord{
		kind: KindPolicy, Account: awsAccount, Name: name[end:], Path: name[:end],
		ID: kinds[KindPolicy].idPrefix + base32.StdEncoding.EncodeToString(sum[:])[:17],
	}}
	setARN(p)
	return p
}

// document returns the version that is in effect.
func (r *managedRecord) document() *policy.Document {
	if r.builtIn != nil {
		return r.builtIn.parsed()
	}
	return r.doc
}

// AddedPolicies manages the managed policies of AWS that the operator adds to the built-in ones.
type AddedPolicies struct{ iam *Service }

// Put gives every account a managed policy with an AWS ARN. name is the ARN, or what follows "policy/" in it. The
// policy replaces one of the same name, even a built-in one, wherever it is attached.
func (a *AddedPolicies) Put(ctx context.Context, name, description string, document []byte) error {
	s := a.iam
	if err := cmp.Or(checkDescription(description), s.checkDocument(ctx, document, true)); err != nil {
		return err
	}
	return s.update(ctx, "", "iam.PutAWSPolicy", func(b *kv.Batch) error {
		d, p, now := s.cache.dir, newAWSPolicy(name), time.Now().Unix()
		p.Description, p.Created, p.Updated, p.Default = description, now, now, 1
		if old, ok := d.byARN[p.arn].(*managedRecord); ok {
			p.ID, p.Created, p.Default = old.ID, old.Created, old.Default+1
			p.Description = cmp.Or(description, old.Description)
		} else if len(d.entities[scope{KindPolicy, awsAccount}]) >= len(awsPolicies())+MaxAddedPolicies {
			return overQuota("added policies", MaxAddedPolicies)
		}
		p.Versions = []versionRecord{{Number: p.Default, Document: document, Created: now}}
		b.Put([]byte(rowAWSPolicy+p.Name), schema.Encode(p))
		return d.checkName(p.common())
	})
}

// Delete undoes Put. If the policy has replaced a built-in policy, that one applies again. Otherwise
// no account may still use the policy.
func (a *AddedPolicies) Delete(ctx context.Context, name string) error {
	s, arn := a.iam, newAWSPolicy(name).arn
	var users []string
	return s.update(ctx, "", "iam.DeleteAWSPolicy", func(b *kv.Batch) error {
		p, ok := s.cache.dir.byARN[arn].(*managedRecord)
		if !ok || p.builtIn != nil {
			return notFound("The operator has not added a policy %s.", arn)
		}
		b.Delete([]byte(rowAWSPolicy + p.Name))
		if original := awsPolicies()[p.Name]; original != nil && original.arn == arn {
			return nil
		}
		if len(users) > 0 {
			return errs.New(errs.Conflict, DeleteConflict, "The account %s still uses the policy %s.", users[0], arn)
		}
		return nil
	}, func() (err error) {
		// This check runs before the function above, and fills users for it.
		users, err = s.cache.search(func(d *directory, a accountRecord) bool {
			return len(d.holders[attachment{a.ID, arn}])+len(d.bounded[attachment{a.ID, arn}]) > 0
		}, term("uses", arn))
		return err
	})
}

// List returns the added policies, sorted by name.
func (a *AddedPolicies) List(context.Context) (all []ManagedPolicy) {
	itself := func(_ *directory, p *managedRecord) *managedRecord { return p }
	policies, _ := list(a.iam, KindPolicy, awsAccount, itself) // AWS's policies are always in memory
	for _, p := range policies {
		if p.builtIn == nil {
			all = append(all, p.public(0, 0))
		}
	}
	return all
}

// putAWSPolicy adds or replaces a policy of the operator.
func (d *directory) putAWSPolicy(name string, value []byte) error {
	d.removeAWSPolicy(name)
	err := d.putEntity(Holder{KindPolicy, awsAccount, name}, value)
	// A later release may add a policy of the same name with another path, and existing attachments must be preserved.
	if original := awsPolicies()[name]; err == nil && original != nil && d.byARN[original.arn] == nil {
		d.byARN[original.arn] = original
	}
	return err
}

// removeAWSPolicy removes a policy of the operator, and restores the one that it has replaced.
func (d *directory) removeAWSPolicy(name string) {
	for at, holders := range d.holders {
		if strings.HasSuffix(at.arn, "/"+name) {
			// The policy lists of these entities must be rebuilt.
			maps.Copy(d.stale, holders)
		}
	}
	d.unlink(Holder{KindPolicy, awsAccount, name})
	if original := awsPolicies()[name]; original != nil {
		d.link(original)
	}
}

// Documents returns the documents of the policies that Put has added, sorted by ARN.
func (a *AddedPolicies) Documents() (all []*policy.Document) {
	a.iam.cache.RLock()
	defer a.iam.cache.RUnlock()
	for _, r := range a.iam.cache.dir.entities[scope{KindPolicy, awsAccount}] {
		if p := r.(*managedRecord); p.builtIn == nil {
			all = append(all, p.doc)
		}
	}
	slices.SortFunc(all, func(a, b *policy.Document) int { return strings.Compare(a.Name, b.Name) })
	return all
}

package iam

import (
	"context"
	"regexp"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// Resource policies name users and roles by ARN, but they refer to the users and roles that exist when the policy is
// written: a later user of the same name must not inherit the access of a deleted user. So the code that stores such a
// policy also stores the ids of the principals that it names.

// Named returns the ids of the users and roles that a policy names, by ARN, for [Request]. Principals that do not exist
// are omitted.
func (s *Service) Named(_ context.Context, doc *policy.Document) (map[string]string, error) {
	ids, _, err := s.cache.named(doc)
	return ids, err
}

// named implements Named. absent is the ARN of a named principal that does not exist, if there is one.
func (c *cache) named(doc *policy.Document) (ids map[string]string, absent string, err error) {
	ids = map[string]string{}
	for _, st := range doc.Statements {
		for _, arn := range st.Principal.AWS {
			_, resource := SplitARN(arn)
			if kind, _, _ := strings.Cut(resource, "/"); kind != "user" && kind != "role" && kind != "assumed-role" {
				continue // a federated user, or an account, which need not exist on this server
			}
			if r, err := c.byARN(arn); err != nil {
				return nil, "", err
			} else if r == nil {
				absent = arn
			} else {
				ids[arn] = r.common().ID
			}
		}
	}
	return ids, absent, nil
}

// SplitARN returns the last two parts of an ARN. They are empty if the argument is not an ARN.
func SplitARN(arn string) (account, resource string) {
	if parts := strings.SplitN(arn, ":", 6); len(parts) == 6 && parts[0] == "arn" {
		return parts[4], parts[5]
	}
	return "", ""
}

// principalElement matches the value of "AWS" in a Principal element.
var principalElement = regexp.MustCompile(`"AWS"\s*:\s*("[^"]*"|\[[^\]]*\])`)

// WithCurrentNames returns a document as AWS shows it: with the new ARN of a renamed user, and the id of a deleted user
// or role. ids is what Named returned for it.
func (s *Service) WithCurrentNames(document string, ids map[string]string) (string, error) {
	var pairs []string
	for arn, id := range ids {
		r, err := s.cache.byARN(arn)
		account, _ := SplitARN(arn)
		// The ARN no longer names the same entity. Look for a renamed user by id.
		if err == nil && (r == nil || r.common().ID != id) {
			err = s.cache.peekListed(Holder{Kind: KindUser, Account: account}, term("user-id", id),
				func(d *directory) { r = d.byID[id] })
		}
		if err != nil {
			return "", err
		}
		if r == nil || r.common().Account != account {
			pairs = append(pairs, strconv.Quote(arn), strconv.Quote(id))
		} else if e := r.common(); e.kind == KindUser && e.arn != arn {
			pairs = append(pairs, strconv.Quote(arn), strconv.Quote(e.arn))
		}
	}
	if pairs == nil {
		return document, nil
	}
	return principalElement.ReplaceAllStringFunc(document, strings.NewReplacer(pairs...).Replace), nil
}

// namedIn returns the principal as a resource policy sees it. The result has no ARN if the policy refers to another
// principal of the same name, and has the former ARN if the principal was renamed.
func (p *Principal) namedIn(ids map[string]string) policy.Principal {
	q := policy.Principal{
		Anonymous: p.Anonymous, AccountID: p.AccountID, CanonicalID: p.CanonicalID, ARN: p.ARN,
		Root: p.Root && !p.Anonymous, Service: p.Service, ByName: p.Service != "",
	}
	// own points to the field that holds the entity's ARN: RoleARN for a role session or a federated user.
	e, own := p.entity, &q.ARN
	if e == nil {
		return q
	}
	if p.ARN != e.arn && !strings.HasSuffix(e.arn, q.AccountID+":root") {
		q.RoleARN, own = e.arn, &q.RoleARN
	}
	for _, arn := range [...]*string{&q.ARN, &q.RoleARN} {
		if id, ok := ids[*arn]; ok && id != e.ID {
			*arn = ""
		}
	}
	if e.kind == KindUser && ids[e.arn] != e.ID {
		for arn, id := range ids {
			if id != e.ID {
				continue
			}
			if account, _ := SplitARN(arn); account == e.Account { // a paired region can reuse a deleted user's id
				*own = arn
			}
		}
	}
	return q
}

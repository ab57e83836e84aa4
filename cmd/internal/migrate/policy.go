package migrate

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// callerKey matches the condition keys whose values name accounts, users or networks of a cloud.
var callerKey = regexp.MustCompile(`^aws:(principal|user|source(account|arn|org|owner|vpc))|^s3:dataaccesspoint`)

// hasExternalPrincipals reports whether a statement names foreign principals: neither "*" nor the account's own. In the
// target, a principal name from the source matches nothing, or belongs to another tenant.
func hasExternalPrincipals(s *policy.Statement, account string) bool {
	p := s.Principal
	return len(p.Canonical)+len(p.Federated)+len(p.Service) > 0 ||
		slices.ContainsFunc(p.AWS, func(name string) bool {
			return name != "*" && name != account && !strings.HasPrefix(name, "arn:aws:iam::"+account+":")
		}) ||
		slices.ContainsFunc(s.Conditions, func(c policy.Condition) bool { return callerKey.MatchString(c.Key) })
}

// confinePolicy returns a bucket policy without its grants to foreign principals, or nil if no statement is left. It
// reports the statements that name such principals.
func confinePolicy(run *Run, name, account string, document []byte) (_ []byte, public bool, err error) {
	parsed, err := policy.Parse(document, policy.Resource)
	var members map[string]json.RawMessage
	if err != nil {
		return nil, false, err
	} else if err := json.Unmarshal(document, &members); err != nil {
		return nil, false, err
	}
	var all, kept []json.RawMessage
	// Statement may be a single object instead of a list.
	if json.Unmarshal(members["Statement"], &all) != nil {
		all = []json.RawMessage{members["Statement"]}
	}
	var confined policy.Document
	for i, s := range parsed.Statements {
		if strangers := hasExternalPrincipals(&s, account); strangers && s.Effect == policy.Allow {
			run.Skip("setting", name,
				fmt.Sprintf("statement %d allows principals of the source; add it with their new names", i+1))
			continue
		} else if strangers {
			run.Note("setting", name,
				fmt.Sprintf("statement %d is a Deny that uses names from the source; update it with the new names",
					i+1))
		}
		kept, confined.Statements = append(kept, all[i]), append(confined.Statements, s)
	}
	if len(kept) == 0 {
		return nil, false, nil
	} else if len(kept) < len(all) {
		members["Statement"], _ = json.Marshal(kept) // cannot fail: they were decoded from JSON
		document, err = json.Marshal(members)
	}
	return document, confined.Public(), err
}

// applyPolicy copies the source's bucket policy to the target, without its grants to foreign principals.
func (c *bucketCopy) applyPolicy(ctx context.Context, original []byte) error {
	name := c.bucket.Name + "?policy"
	document, public, err := confinePolicy(c.run, name, c.to.Account, original)
	if err != nil {
		return c.report(ctx, "setting", name, err)
	}
	var refused error
	err = c.apply(ctx, "policy", document, func() error {
		refused = c.putSetting(ctx, "policy", document)
		if public && statusOf(refused) == http.StatusForbidden {
			return fmt.Errorf("is public; turn off the target's Block Public Access, and run again (%w)", refused)
		}
		return refused
	})
	if public && refused == nil {
		c.run.Note("setting", name, "is public, as in the source")
	}
	return err
}

const accessBlock = "publicAccessBlock"

// checkAccessBlock returns an error if the source's Block Public Access document, which may be nil, is weaker than the
// target bucket's. The operator may have configured the target, for example with --block-public-access.
func (c *bucketCopy) checkAccessBlock(ctx context.Context, document []byte) error {
	current, err := callTarget(ctx, func() ([]byte, error) {
		return c.s3.Read(ctx, s3client.Request{Path: c.bucket.Name, Query: url.Values{accessBlock: {""}}}, 1<<20)
	})
	if statusOf(err) == http.StatusNotFound {
		return nil
	}
	var have, want blockFlags
	_ = xml.Unmarshal(document, &want) // a malformed document blocks nothing
	if err != nil {
		return err
	}
	if err := xml.Unmarshal(current, &have); err != nil {
		return err
	}
	for _, flag := range have.Flags {
		if name := flag.XMLName.Local; flag.On && !want.blocks(name) {
			return fmt.Errorf("would turn off %s in the target; do that yourself if you want it", name)
		}
	}
	return nil
}

// blockFlags is a PublicAccessBlockConfiguration.
type blockFlags struct {
	Flags []struct {
		XMLName xml.Name
		On      bool `xml:",chardata"`
	} `xml:",any"`
}

// blocks reports whether a flag is present, and true wherever it is repeated.
func (b blockFlags) blocks(name string) (on bool) {
	for _, flag := range b.Flags {
		if flag.XMLName.Local == name {
			if on = flag.On; !on {
				break
			}
		}
	}
	return on
}

package ec2source

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

var (
	resourceID = regexp.MustCompile(`\b[a-z]+-[0-9a-fA-F]{8,17}\b`)
	partialID  = regexp.MustCompile(`\b(?:i|[ae]mi|vol|snap|vpc|subnet|sg|rtb|acl|igw|dopt)-[0-9a-fA-F]{1,7}[*?]`)
	accountID  = regexp.MustCompile(`[:"]\d{12}[:"]`)
)

// translate rewrites a source policy to refer to the target's account, region, zones and resource IDs. It returns an
// error if the copy would allow more than the original. name is for the report.
func (m *migration) translate(name, text string, kind policy.Kind) (string, error) {
	text = document(text)
	if part := partialID.FindString(text); part != "" && strings.Contains(text, "ec2:") {
		return "", fmt.Errorf("the pattern %s would match other resources, because the copies have new IDs", part)
	}
	text = resourceID.ReplaceAllStringFunc(text, func(id string) string {
		return cmp.Or(m.ids[id], m.ids[strings.ToLower(id)], id) // Eucalyptus ignores the case
	})
	text = accountID.ReplaceAllStringFunc(text, func(s string) string {
		// s is the 12-digit ID with one delimiter on each side.
		if s[1:13] != m.from.account {
			return s
		}
		return s[:1] + m.to.account + s[13:]
	})
	return policy.Translation{
		SourceRegion: m.EC2.Region, Region: m.to.ec2.Config.Region, Zones: m.zones,
		Lost: func(arn string) {
			m.run.Note("policy", name, arn+" has no equivalent, and allows nothing in the target")
		},
	}.Translate(text, kind)
}

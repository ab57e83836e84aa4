package swift

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

const (
	metaPrefix = "X-Container-Meta-"
	expiryTag  = "swift-expires" // its value is the date on which a lifecycle rule deletes the object
	maxRules   = 1000
	noTempURL  = "temporary URLs stop working; use presigned URLs"
	noUsers    = "Swift's API exposes neither users nor their secrets; create a user with a policy for "
)

// Settings implements migrate.Source.
func (s *Source) Settings(ctx context.Context, run *migrate.Run, b migrate.Bucket) (migrate.Settings, error) {
	s.reported.Do(func() { reportAccount(run, s.header) })
	c := &container{client: &s.client, run: run, name: containerOf(b), expiries: map[string]bool{}}
	h, err := s.head(ctx, resource{container: c.name})
	if err != nil {
		return migrate.Settings{}, err
	}
	// List and Exists use this container until the next call of Settings.
	s.current.Store(c)
	return c.translate(b.Name, h), nil
}

func reportAccount(run *migrate.Run, h http.Header) {
	for name := range h {
		switch {
		case strings.HasPrefix(name, "X-Account-Meta-Temp-Url-Key"):
			run.Skip("setting", name, noTempURL)
		case name == "X-Account-Access-Control":
			run.Skip("ACL", name, noUsers+h.Get(name))
		case strings.HasPrefix(name, "X-Account-Meta-Quota-"), strings.HasPrefix(name, "X-Account-Quota-"):
			run.Skip("setting", name, "is "+h.Get(name)+"; limit the account with aureole admin quota")
		case strings.HasPrefix(name, "X-Account-Meta-"):
			run.Skip("setting", name, "an account has no metadata")
		}
	}
}

func element(name string, children ...string) string {
	return "<" + name + ">" + strings.Join(children, "") + "</" + name + ">"
}

// texts returns an element for each value.
func texts(name string, values ...string) string {
	var b strings.Builder
	for _, v := range values {
		b.WriteString(element(name, html.EscapeString(v)))
	}
	return b.String()
}

// translate returns the settings for the headers of the container.
func (c *container) translate(bucket string, h http.Header) migrate.Settings {
	c.documents = map[string][]byte{"lifecycle": nil} // known only after the listing
	enabled := h.Get("X-Versions-Enabled")
	// Native versioning sets this header, even when suspended. Legacy versioning names an archive container instead.
	if c.versioned = enabled != ""; !c.versioned {
		c.archive = unescape(h.Get("X-Versions-Location") + h.Get("X-History-Location"))
	}
	if c.versioned || c.archive != "" {
		status := "Enabled"
		if strings.EqualFold(enabled, "false") {
			status = "Suspended"
		}
		c.documents["versioning"] = []byte(element("VersioningConfiguration", texts("Status", status)))
	}
	if c.archive != "" {
		c.run.Note("bucket", c.name, "has the objects of "+c.archive+" as its versions, and does not need that bucket")
	}
	if strings.HasSuffix(c.name, "_segments") || strings.HasSuffix(c.name, "+segments") {
		c.run.Note("bucket", c.name, "large objects are copied whole, and do not need this bucket")
	}
	if origins := strings.Fields(h.Get(metaPrefix + "Access-Control-Allow-Origin")); len(origins) > 0 {
		exposed := strings.Fields("ETag " + h.Get(metaPrefix+"Access-Control-Expose-Headers"))
		c.documents["cors"] = []byte(element("CORSConfiguration", element("CORSRule",
			texts("AllowedOrigin", origins...),
			texts("AllowedMethod", "GET", "HEAD", "PUT", "POST", "DELETE"), texts("AllowedHeader", "*"),
			texts("ExposeHeader", exposed...),
			texts("MaxAgeSeconds", fmt.Sprint(number(h, metaPrefix+"Access-Control-Max-Age"))))))
	}
	if index := h.Get(metaPrefix + "Web-Index"); index != "" {
		pages := element("IndexDocument", texts("Suffix", index))
		if suffix := h.Get(metaPrefix + "Web-Error"); suffix != "" {
			pages += element("ErrorDocument", texts("Key", "404"+suffix))
		}
		c.documents["website"] = []byte(element("WebsiteConfiguration", pages))
	}
	if h.Get("X-Container-Sync-To") != "" {
		c.run.Skip("setting", c.name+" X-Container-Sync-To", "set up bucket replication instead")
	}
	if writers := h.Get("X-Container-Write"); writers != "" {
		c.run.Skip("ACL", c.name+" X-Container-Write", noUsers+writers)
	}
	c.setPolicy(bucket, h.Get("X-Container-Read"))
	c.setTags(h)
	return migrate.Settings{
		Documents:  c.documents,
		QuotaBytes: number(h, metaPrefix+"Quota-Bytes"), QuotaObjects: number(h, metaPrefix+"Quota-Count"),
	}
}

// setTags converts container metadata to bucket tags, except for metadata that configures a Swift feature.
func (c *container) setTags(h http.Header) {
	var tags []tagging.Tag
	var elements []string
	for _, header := range slices.Sorted(maps.Keys(h)) {
		name, ok := strings.CutPrefix(header, metaPrefix)
		tag := tagging.Tag{Key: strings.ToLower(name), Value: h.Get(header)}
		switch {
		case !ok, strings.HasPrefix(name, "Access-Control-"), name == "Web-Index", name == "Web-Error":
		case name == "Quota-Bytes", name == "Quota-Count":
			if number(h, header) == 0 {
				c.run.Skip("setting", c.name+" "+header, "a quota cannot be 0; deny writes with a policy")
			}
		case strings.HasPrefix(name, "Temp-Url-Key"):
			c.run.Skip("setting", c.name+" "+header, noTempURL)
		case strings.HasPrefix(name, "Web-Listings"):
			c.run.Skip("setting", c.name+" "+header, "a website has no listings")
		case tagging.Check(append(tags, tag), tagging.MaxOfBucket) != nil:
			c.run.Skip("setting", c.name+" "+header, "exceeds the number, length or characters of a bucket's tags")
		default:
			tags = append(tags, tag)
			elements = append(elements, element("Tag", texts("Key", tag.Key), texts("Value", tag.Value)))
		}
	}
	if len(tags) > 0 {
		c.documents["tagging"] = []byte(element("Tagging", element("TagSet", elements...)))
	}
}

// setPolicy translates the container's read ACL into a bucket policy. In Swift the last matching referrer wins, so the
// statement for each allowed referrer excludes the referrers denied after it.
func (c *container) setPolicy(bucket, acl string) {
	const maxGrants = 200
	grants := strings.FieldsFunc(acl, func(r rune) bool { return r == ',' })
	if len(grants) > maxGrants {
		c.run.Skip("ACL", c.name+" X-Container-Read", "is too long for a policy")
		return
	}
	actions, resources := []string{"s3:GetObject"}, []string{"arn:aws:s3:::" + bucket + "/*"}
	if slices.Contains(grants, ".rlistings") {
		actions, resources = append(actions, "s3:ListBucket"), append(resources, "arn:aws:s3:::"+bucket)
	}
	var statements []any
	var denied []string
	for _, grant := range slices.Backward(grants) {
		switch host, isReferrer := strings.CutPrefix(grant, ".r:"); {
		case grant == ".rlistings":
		case !isReferrer:
			c.run.Skip("ACL", c.name+" X-Container-Read", noUsers+grant)
		case strings.HasPrefix(host, "-"):
			denied = append(denied, referrers(host[1:])...)
		default:
			statement := map[string]any{"Effect": "Allow", "Principal": "*", "Action": actions, "Resource": resources}
			condition := map[string]any{}
			if host != "*" {
				condition["StringLike"] = map[string]any{"aws:Referer": referrers(host)}
			}
			if denied != nil {
				condition["StringNotLike"] = map[string]any{"aws:Referer": denied}
			}
			if len(condition) > 0 {
				statement["Condition"] = condition
			}
			statements = append(statements, statement)
		}
	}
	if statements != nil { // encoding strings cannot fail
		c.publicACL = acl
		c.documents["policy"], _ = json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": statements})
	}
}

// referrers returns the patterns for the URLs of a host, or of all hosts in a domain that begins with a dot.
func referrers(host string) (patterns []string) {
	host = strings.NewReplacer("*", "${*}", "?", "${?}", "$", "${$}").Replace(host)
	if strings.HasPrefix(host, ".") {
		host = "*" + host
	}
	for _, start := range []string{"http://" + host, "https://" + host} {
		patterns = append(patterns, start, start+"/*", start+":*")
	}
	return patterns
}

// setLifecycle makes a rule for each day on which objects expire.
func (c *container) setLifecycle() {
	days := slices.Sorted(maps.Keys(c.expiries))
	// Drop the nil entry, which means "leave unchanged". Without an entry, rules from an earlier run are deleted.
	delete(c.documents, "lifecycle")
	if len(days) == 0 {
		return
	}
	if len(days) > maxRules {
		c.run.Skip("setting", c.name+" X-Delete-At", fmt.Sprintf("a bucket has at most %d lifecycle rules; objects "+
			"whose tag %s is %s or later do not expire", maxRules, expiryTag, days[maxRules]))
		days = days[:maxRules]
	}
	var rules []string
	for _, day := range days {
		rules = append(rules, element("Rule", texts("ID", expiryTag+"-"+day), texts("Status", "Enabled"),
			element("Filter", element("Tag", texts("Key", expiryTag), texts("Value", day))),
			element("Expiration", texts("Date", day+"T00:00:00Z"))))
	}
	c.documents["lifecycle"] = []byte(element("LifecycleConfiguration", rules...))
	note := "objects expire at the midnight (UTC) after their X-Delete-At, by their tag " + expiryTag
	if c.documents["versioning"] != nil {
		note += "; with versioning, expiry only adds a delete marker and removes no version"
	}
	c.run.Note("bucket", c.name, note)
}

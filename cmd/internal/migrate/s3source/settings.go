package s3source

import (
	"bytes"
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
)

// Settings implements migrate.Source.
func (s *Source) Settings(ctx context.Context, run *migrate.Run, b migrate.Bucket) (migrate.Settings, error) {
	settings := migrate.Settings{Documents: map[string][]byte{}}
	for _, name := range append(migrate.SettingNames(), "notification", "replication", "logging", "accelerate",
		"requestPayment", "inventory", "metrics", "analytics", "intelligent-tiering") {
		document, err := migrate.Retry(ctx, func() ([]byte, error) {
			return s.Client.Read(ctx, s3client.Request{Path: b.Name, Query: url.Values{name: {""}}}, maxDocument)
		})
		switch {
		case unsupported(err), s3client.Status(err) == http.StatusNotFound:
		case err != nil && name == "versioning":
			return settings, err
		case err != nil:
			// A nil document leaves the target's setting unchanged, whereas a missing one deletes it.
			settings.Documents[name] = nil
			run.Skip("setting", b.Name+"?"+name, "could not be read: "+err.Error())
		default:
			AddSetting(run, &settings, b.Name, name, document)
		}
	}
	if shared, err := s.shared(ctx, s3client.Request{Path: b.Name, Query: url.Values{"acl": {""}}}); err != nil {
		run.Skip("setting", b.Name+"?acl", "could not be read: "+err.Error())
	} else if shared {
		run.Skip("setting", b.Name+"?acl", "grants access to others; use a bucket policy")
	}
	resp, err := s.head(ctx, s3client.Request{Method: http.MethodHead, Path: b.Name})
	if err == nil && resp.Header.Get("Server") == "MinIO" {
		run.Note("bucket", b.Name,
			`MinIO does not list a/b while the key a exists; "aureole migrate minio" finds such keys`)
	}
	s.ReportUploads(ctx, run, b.Name)
	return settings, nil
}

// ReportUploads reports the first 1,000 multipart uploads of a bucket that are not completed.
func (s *Source) ReportUploads(ctx context.Context, run *migrate.Run, bucket string) {
	var out struct {
		Keys []string `xml:"Upload>Key"`
	}
	if err := s.page(ctx, bucket, url.Values{"uploads": {""}}, &out); err != nil && !unsupported(err) {
		run.Note("bucket", bucket, "incomplete multipart uploads could not be listed: "+err.Error())
	}
	for _, key := range out.Keys {
		run.Skip("upload", bucket+"/"+key, "is not completed; complete or abort it in the source")
	}
}

// AddSetting adds the document of a subresource to settings, without source-specific elements. It omits a document that
// sets nothing, and reports what it has removed or cannot read.
func AddSetting(run *migrate.Run, settings *migrate.Settings, bucket, name string, document []byte) {
	document = bytes.TrimSpace(document)
	if len(document) == 0 {
		return
	}
	if name == "policy" && document[0] != '<' {
		settings.Documents[name] = document
		return
	}
	var root element
	if err := decode(document, &root); err != nil {
		settings.Documents[name] = nil
		run.Skip("setting", bucket+"?"+name, "could not be read: "+err.Error())
		return
	}
	if strings.HasPrefix(root.XMLName.Local, "List") && !strings.Contains(root.XMLName.Local, "Configuration") {
		return // the source server has ignored the subresource
	}
	root.clean(name, func(what string) { run.Note("setting", bucket+"?"+name, "without "+what) })
	if !root.empty() {
		settings.Documents[name], _ = xml.Marshal(root) // the names were decoded from XML
	}
}

// element is any element of XML.
type element struct {
	XMLName  xml.Name
	Text     string     `xml:",chardata"`
	Children []*element `xml:",any"`
}

func (e *element) empty() bool {
	return strings.TrimSpace(e.Text) == "" &&
		!slices.ContainsFunc(e.Children, func(c *element) bool { return !c.empty() })
}

func (e *element) child(name string) *element {
	if i := slices.IndexFunc(e.Children, func(c *element) bool { return c.XMLName.Local == name }); i >= 0 {
		return e.Children[i]
	}
	return &element{}
}

// clean removes the elements of a setting that S3 does not have, or that name something of the source.
func (e *element) clean(setting string, removed func(what string)) {
	e.XMLName.Space = ""
	if len(e.Children) > 0 {
		e.Text = ""
	}
	e.Children = slices.DeleteFunc(e.Children, func(c *element) bool {
		c.clean(setting, removed)
		// A case that does not return removes the element, and reports that if it sets what.
		what := ""
		switch name := c.XMLName.Local; name {
		case "ExpiryUpdatedAt", "IsTruncated":
		case "Payer":
			return c.Text == "BucketOwner"
		case "Status":
			return setting == "accelerate" && c.Text == "Suspended"
		case "ExcludedPrefixes", "ExcludeFolders", "DelMarkerExpiration", "ExpiredObjectAllVersions", "MfaDelete":
			what = "the element " + name
		case "KMSMasterKeyID":
			what = "the source's KMS key; the account's default key applies"
		case "Transition", "NoncurrentVersionTransition":
			class := c.child("StorageClass").Text
			if _, err := storageclass.Parse(class); err == nil && class != "" {
				return false
			}
			what = fmt.Sprintf("the transition to the tier %q", class)
		case "Rule":
			// Remove a lifecycle rule that has no action left.
			return setting == "lifecycle" && !slices.ContainsFunc(c.Children, func(action *element) bool {
				return !slices.Contains([]string{"ID", "Status", "Filter", "Prefix"}, action.XMLName.Local)
			})
		default:
			return name == "Expiration" && c.empty()
		}
		if what != "" && !c.empty() && c.Text != "false" && c.Text != "Disabled" {
			removed(what)
		}
		return true
	})
	// The two names are equal only if both elements are missing.
	if setting == "lifecycle" && e.XMLName.Local == "Rule" && e.child("Filter").XMLName == e.child("Prefix").XMLName {
		e.Children = append(e.Children, &element{XMLName: xml.Name{Local: "Filter"}}) // S3 needs one of the two
	}
}

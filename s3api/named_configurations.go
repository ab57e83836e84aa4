package s3api

import (
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/inventory"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// configList describes a kind of configuration that a bucket can have several of, by ID, such as inventory or metrics.
// It holds the XML schema and extra validation.
type configList struct {
	kind  object.ConfigList
	list  string // root element of a list
	root  s3xml.Element
	check func(r *request, n *s3xml.Node) error
}

// leaf, required, many, filled and group build XML schemas. A leaf holds text, limited to enum if that is given; filled
// holds text that must not be empty.
func leaf(name string, enum ...string) s3xml.Element { return s3xml.Element{Name: name, Enum: enum} }

func required(e s3xml.Element) s3xml.Element { e.Must = true; return e }

func many(e s3xml.Element) s3xml.Element { e.Many = true; return e }

func filled(name string) s3xml.Element { return s3xml.Element{Name: name, Type: s3xml.Filled} }

func group(name string, children ...s3xml.Element) s3xml.Element {
	return s3xml.Element{Name: name, Children: children}
}

// tagElement describes a Tag with its key and value.
func tagElement() s3xml.Element { return group("Tag", required(leaf("Key")), required(leaf("Value"))) }

// filterElement describes the filter that these kinds have in common. further are alternatives to the prefix and the
// tags.
func filterElement(further ...s3xml.Element) s3xml.Element {
	and := append([]s3xml.Element{leaf("Prefix"), many(tagElement())}, further...)
	return group("Filter", append([]s3xml.Element{leaf("Prefix"), tagElement(), group("And", and...)}, further...)...)
}

func analyticsConfig() configList {
	return configList{kind: object.NamedAnalytics, list: "ListBucketAnalyticsConfigurationsResult",
		check: sameID(s3err.New(s3err.MalformedXML)),
		root: group("AnalyticsConfiguration", required(filled("Id")), filterElement(),
			required(group("StorageClassAnalysis", group("DataExport",
				required(leaf("OutputSchemaVersion", "V_1")),
				required(group("Destination", required(group("S3BucketDestination",
					required(leaf("Format", "CSV")), leaf("BucketAccountId"), required(filled("Bucket")),
					leaf("Prefix"))))))))),
	}
}

func metricsConfig() configList {
	return configList{kind: object.NamedMetrics, list: "ListMetricsConfigurationsResult",
		root: group("MetricsConfiguration", required(filled("Id")), filterElement(leaf("AccessPointArn"))),
		check: func(r *request, n *s3xml.Node) error {
			switch f, err := bucketconfig.ParseMetricsFilter(n.Fragment()); {
			case err != nil:
				return s3err.New(s3err.MalformedXML)
			case f.AccessPoint:
				return s3err.Newf(s3err.NotImplemented, "This server has no access points.")
			case len(f.Prefix) > object.MaxKeyLen || len(f.Tags) > tagging.MaxOfObject:
				return s3err.Newf(s3err.InvalidRequest,
					"The prefix or the number of tags exceeds what an object can have.")
			}
			return sameID(s3err.New(s3err.MalformedXML))(r, n)
		}}
}

func tieringConfig() configList {
	return configList{kind: object.NamedTiering, list: "ListBucketIntelligentTieringConfigurationsOutput",
		root: group("IntelligentTieringConfiguration", required(filled("Id")), filterElement(),
			required(leaf("Status", "Enabled", "Disabled")),
			required(many(group("Tiering", required(s3xml.Element{Name: "Days", Type: s3xml.Integer}),
				required(leaf("AccessTier", "ARCHIVE_ACCESS", "DEEP_ARCHIVE_ACCESS")))))),
		check: func(r *request, n *s3xml.Node) error {
			tiers := n.All("Tiering")
			days := map[string]int{}
			for _, t := range tiers {
				tier := t.Text("AccessTier")
				minimum := 90
				if tier == "DEEP_ARCHIVE_ACCESS" {
					minimum = 180
				}
				if d := t.Int("Days"); d < minimum || d > 730 {
					return s3err.Argument("Days", t.Text("Days"),
						"'Days' for "+tier+" is outside the allowed range")
				}
				if _, twice := days[tier]; twice {
					return s3err.New(s3err.MalformedXML)
				}
				days[tier] = t.Int("Days")
			}
			if a, b := days["ARCHIVE_ACCESS"], days["DEEP_ARCHIVE_ACCESS"]; a != 0 && b != 0 && a >= b {
				return s3err.Newf(s3err.InvalidRequest,
					"'Days' of DEEP_ARCHIVE_ACCESS must be greater than those of ARCHIVE_ACCESS")
			}
			return sameID(s3err.New(s3err.MalformedXML))(r, n)
		}}
}

func inventoryConfig() configList {
	fields := leaf("Field", "Size", "LastModifiedDate", "StorageClass", "ETag", "IsMultipartUploaded",
		"ReplicationStatus", "EncryptionStatus",
		"ObjectLockRetainUntilDate", "ObjectLockMode", "ObjectLockLegalHoldStatus", "IntelligentTieringAccessTier",
		"BucketKeyStatus",
		"ChecksumAlgorithm", "ObjectAccessControlList", "ObjectOwner", "LifecycleExpirationDate",
		"ObjectLockEventHoldStatus", "ObjectLockEventHoldDuration", "IntelligentTieringReferenceDate")
	return configList{kind: object.NamedInventory, list: "ListInventoryConfigurationsResult",
		root: group("InventoryConfiguration",
			required(group("Destination",
				required(group("S3BucketDestination", leaf("AccountId"), required(leaf("Bucket")),
					required(leaf("Format", "CSV", "ORC", "Parquet")),
					leaf("Prefix"),
					group("Encryption", leaf("SSE-S3"), group("SSE-KMS", required(filled("KeyId")))))))),
			required(s3xml.Element{Name: "IsEnabled", Type: s3xml.Boolean}), group("Filter", required(leaf("Prefix"))),
			required(filled("Id")),
			required(leaf("IncludedObjectVersions", "All", "Current")), group("OptionalFields", many(fields)),
			required(group("Schedule", required(leaf("Frequency", "Daily", "Weekly"))))),
		check: func(r *request, n *s3xml.Node) error {
			if err := sameID(s3err.New(s3err.IDMismatch))(r, n); err != nil {
				return err
			}
			if !strings.HasPrefix(n.Text("Destination", "S3BucketDestination", "Bucket"), "arn:aws:s3:::") {
				return s3err.New(s3err.InvalidS3DestinationBucket)
			}
			c, err := bucketconfig.ParseInventory(n.Fragment())
			if err != nil {
				return s3err.New(s3err.MalformedXML)
			}
			err = inventory.Check(c)
			if e, ok := errors.AsType[*errs.E](err); ok && e.Kind == errs.NotImplemented { // keep its message
				return s3err.Newf(s3err.NotImplemented, "%s", e.Msg)
			}
			return err
		}}
}

// sameID returns a check that fails with the given error unless the document's Id matches the id query parameter.
func sameID(otherwise *s3err.Error) func(*request, *s3xml.Node) error {
	return func(r *request, n *s3xml.Node) error {
		if n.Text("Id") != r.query.get("id") {
			return otherwise
		}
		return nil
	}
}

// checkFilter returns an error unless a filter has one condition, or an And with several, and its tags are valid object
// tags.
func checkFilter(f *s3xml.Node) error {
	if f != nil && (len(f.Children) > 1 || f.Child("And") != nil && len(f.Child("And").Children) < 2) {
		return s3err.New(s3err.MalformedXML)
	}
	// f may be nil: Node's methods treat that as an empty element.
	for _, t := range append(f.All("Tag"), f.Child("And").All("Tag")...) {
		if err := (tagging.Tag{Key: t.Text("Key"), Value: t.Text("Value")}).CheckInFilter(); err != nil {
			return err
		}
	}
	return nil
}

// readNode reads a document and checks it against its schema.
func (r *request) readNode(root s3xml.Element) (*s3xml.Node, error) {
	return r.readNodeUpTo(root, r.srv.cfg.Limits.XMLBody)
}

// readNodeUpTo is readNode for a document of at most limit bytes.
func (r *request) readNodeUpTo(root s3xml.Element, limit int64) (*s3xml.Node, error) {
	data, err := r.readDocument(limit, optionalDigest)
	if err != nil {
		return nil, err
	}
	if len(data) == 0 {
		return nil, s3err.New(s3err.MissingRequestBody)
	}
	if r.srv.onDocument != nil {
		r.srv.onDocument(root)
	}
	n, err := s3xml.Parse(data, root)
	return n, malformed(err)
}

func putConfigEntry(c configList) handler {
	return func(r *request) (*response, error) {
		n, err := r.readNode(c.root)
		if err != nil && s3err.From(err).Code == s3err.MissingRequestBody {
			err = s3err.New(s3err.MalformedXML) // unlike for all other documents (faiscadev/fakecloud)
		}
		if err != nil {
			return nil, err
		}
		if err := checkFilter(n.Child("Filter")); err != nil {
			return nil, err
		}
		if err := c.check(r, n); err != nil {
			return nil, err
		}
		if err := r.srv.objects.Configs.PutConfigEntry(r.ctx, r.who, r.bucket, c.kind, r.query.get("id"),
			n.Fragment()); err != nil {
			return nil, err
		}
		return r.noContent(), nil
	}
}

func getConfigEntry(c configList) handler {
	return func(r *request) (*response, error) {
		data, err := r.srv.objects.Configs.ConfigEntry(r.ctx, r.who, r.bucket, c.kind, r.query.get("id"))
		if err != nil {
			return nil, err
		}
		x := s3xml.New(c.root.Name, len(data)+256)
		x.Raw(data)
		resp := r.ok()
		resp.xml = x.Bytes()
		return resp, nil
	}
}

func listConfigEntries(c configList) handler {
	return func(r *request) (*response, error) {
		token, after := r.query.get("continuation-token"), ""
		if token != "" {
			var err error
			if after, err = decodeToken(token); err != nil {
				return nil, s3err.Argument("continuation-token", token, "The continuation token provided is incorrect")
			}
		}
		page, err := r.srv.objects.Configs.ListConfigEntries(r.ctx, r.who, r.bucket, c.kind, after)
		if err != nil {
			return nil, err
		}
		x := s3xml.New(c.list, 512)
		x.Optional("ContinuationToken", token)
		x.Bool("IsTruncated", page.Next != "")
		if page.Next != "" {
			x.Text("NextContinuationToken", encodeToken(page.Next))
		}
		for _, doc := range page.Docs {
			x.Open(c.root.Name)
			x.Raw(doc)
			x.Close(c.root.Name)
		}
		resp := r.ok()
		resp.xml = x.Bytes()
		return resp, nil
	}
}

func deleteConfigEntry(c configList) handler {
	return func(r *request) (*response, error) {
		if err := r.srv.objects.Configs.DeleteConfigEntry(r.ctx, r.who, r.bucket, c.kind,
			r.query.get("id")); err != nil {
			return nil, err
		}
		return r.noContent(), nil
	}
}

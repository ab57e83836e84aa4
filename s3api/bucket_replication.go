package s3api

import (
	"strings"
	"unicode"

	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// replicationElement returns the XML schema of the request body. filled is an element that must not be empty.
func replicationElement() s3xml.Element {
	status := leaf("Status", "Enabled", "Disabled")
	minutes := s3xml.Element{Name: "Minutes", Type: s3xml.Integer}
	return group("ReplicationConfiguration", required(filled("Role")), required(many(group("Rule",
		leaf("ID"), s3xml.Element{Name: "Priority", Type: s3xml.Integer}, leaf("Prefix"), filterElement(),
		required(status),
		group("SourceSelectionCriteria", group("SseKmsEncryptedObjects", required(status)),
			group("ReplicaModifications", required(status))),
		group("ExistingObjectReplication", required(status)),
		required(group("Destination", required(filled("Bucket")), leaf("Account"), leaf("StorageClass"),
			group("AccessControlTranslation", required(leaf("Owner", "Destination"))),
			group("EncryptionConfiguration", leaf("ReplicaKmsKeyID"),
				s3xml.Element{Name: "UseSourceMultiRegionKey", Type: s3xml.Boolean}),
			group("ReplicationTime", required(status), required(group("Time", minutes))),
			group("Metrics", required(status), group("EventThreshold", minutes)))),
		group("DeleteMarkerReplication", status)))))
}

// getBucketReplication handles GET /bucket?replication
func getBucketReplication(r *request) (*response, error) {
	c, err := r.srv.objects.Configs.Replication(r.ctx, r.who, r.bucket)
	if err != nil {
		return nil, err
	}
	x := s3xml.New("ReplicationConfiguration", len(c.Document)+256)
	x.Raw(c.Document)
	resp := r.ok()
	resp.xml = x.Bytes()
	return resp, nil
}

// putBucketReplication handles PUT /bucket?replication
func putBucketReplication(r *request) (*response, error) {
	n, err := r.readNode(replicationElement())
	if err != nil {
		return nil, err
	}
	c := &bucketconfig.Replication{Role: n.Text("Role")}
	for _, rule := range n.All("Rule") {
		if rule.Text("ID") == "" {
			rule.Set("ID", bucketconfig.NewRuleID())
		}
		out, err := replicationRule(rule)
		if err != nil {
			return nil, err
		}
		c.Rules = append(c.Rules, out)
	}
	// Store the XML, including generated rule IDs, for GetBucketReplication to return.
	c.Document = n.Fragment()
	if err := r.srv.objects.Configs.PutReplication(r.ctx, r.who, r.bucket, c); err != nil {
		return nil, err
	}
	return r.ok(), nil
}

// checkDestination checks the destination of a rule for the errors that the API reference lists.
func checkDestination(d *s3xml.Node) error {
	const minutes = "15" // the only value that Amazon supports
	for _, path := range [...][2]string{{"ReplicationTime", "Time"}, {"Metrics", "EventThreshold"}} {
		if m := d.Child(path[0], path[1]); m != nil && m.Text("Minutes") != minutes {
			return s3err.Argument(path[0]+"-"+path[1]+"-Minutes", m.Text("Minutes"),
				path[0]+" minutes must be "+minutes)
		}
	}
	account := d.Child("Account")
	switch {
	case account != nil && account.Value == "":
		return s3err.Argument("Account", "", "The Account element must contain a valid account ID")
	case account == nil && d.Child("AccessControlTranslation") != nil:
		return s3err.Newf(s3err.InvalidRequest, "Account must be specified if AccessControlTranslation has an Owner")
	case d.Child("ReplicationTime") != nil && d.Text("ReplicationTime", "Status") != d.Text("Metrics", "Status"):
		return s3err.Newf(s3err.InvalidRequest, "ReplicationTime needs Metrics of the same status")
	}
	return nil
}

func replicationRule(n *s3xml.Node) (bucketconfig.ReplicationRule, error) {
	d := n.Child("Destination")
	out := bucketconfig.ReplicationRule{
		ID: n.Text("ID"), Enabled: n.Text("Status") == "Enabled",
		Bucket: d.Text("Bucket"), Account: d.Text("Account"), Class: d.Text("StorageClass"),
		KMS:    n.Text("SourceSelectionCriteria", "SseKmsEncryptedObjects", "Status") == "Enabled",
		KMSKey: d.Text("EncryptionConfiguration", "ReplicaKmsKeyID"),

		OnlyOriginals: n.Text("SourceSelectionCriteria", "ReplicaModifications", "Status") == "Disabled",
	}
	if n.Text("ExistingObjectReplication", "Status") == "Enabled" { // Amazon has withdrawn it, too
		return out, s3err.Newf(s3err.NotImplemented,
			"ExistingObjectReplication is not supported. Send existing objects with aureole admin replication sync.")
	}
	if err := checkDestination(d); err != nil {
		return out, err
	}
	if d.Text("EncryptionConfiguration", "UseSourceMultiRegionKey") == "true" {
		return out, s3err.Newf(s3err.NotImplemented, "There are no multi-Region keys")
	}
	if strings.ContainsFunc(out.ID, func(c rune) bool { return c > unicode.MaxASCII }) {
		return out, s3err.Argument("ID", out.ID, "Rule ID must not contain non-ASCII characters")
	}
	switch { // the messages are Amazon's, as reported by Terraform users
	case d.Child("EncryptionConfiguration") != nil &&
		n.Child("SourceSelectionCriteria", "SseKmsEncryptedObjects") == nil:
		return out, s3err.Newf(s3err.InvalidRequest,
			"SseKmsEncryptedObjects must be specified if EncryptionConfiguration is present.")
	case out.KMS && out.KMSKey == "":
		return out, s3err.Newf(s3err.InvalidRequest,
			"ReplicaKmsKeyID must be specified if SseKmsEncryptedObjects tag is present.")
	}
	if c := n.Child("Prefix"); c != nil {
		out.Prefix = &c.Value
	}
	if n.Child("Priority") != nil {
		p := n.Int("Priority")
		out.Priority = &p
	}
	if c := n.Child("DeleteMarkerReplication"); c != nil {
		markers := c.Text("Status") == "Enabled"
		out.Markers = &markers
	}
	f := n.Child("Filter")
	if f == nil {
		return out, nil
	}
	out.Filter = &bucketconfig.Filter{}
	in := f
	if and := f.Child("And"); and != nil {
		if len(f.Children) > 1 {
			return out, s3err.New(s3err.MalformedXML)
		}
		in, out.Filter.And = and, true
	}
	if c := in.Child("Prefix"); c != nil {
		out.Filter.Prefix = &c.Value
	}
	for _, t := range in.All("Tag") {
		out.Filter.Tags = append(out.Filter.Tags, tagging.Tag{Key: t.Text("Key"), Value: t.Text("Value")})
	}
	return out, nil
}

const hdrReplication = "x-amz-replication-status"

// isReplica reports whether a write comes from a replication rule of another server. MinIO has the same header.
func (r *request) isReplica() bool { return r.header(hdrReplication) == "REPLICA" }

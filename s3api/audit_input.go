package s3api

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// auditInput exposes a request's parameters to the audit log. It implements awshttp.Input.
type auditInput struct{ r *request }

// Members returns the request fields to log: the query parameters and headers that the operation uses, according to the
// permission table, and the body if it is a configuration or a list of objects to delete.
func (in auditInput) Members() map[string]any {
	r, members := in.r, map[string]any{}
	var tagKeys []string // the only repeatable parameter; handlers read only the first value of the others
	for _, p := range r.query {
		switch value := r.query.get(p.Name); {
		case !r.op.usesParam(p.Name):
		// A subresource such as ?acl is logged without a value. Only uploadId and list-type have one that matters.
		case p.Name == r.op.sub && p.Name != "uploadId" && p.Name != "list-type":
			members[p.Name] = ""
		case p.Name == "tagKeys":
			tagKeys = append(tagKeys, p.Value)
		case value != "":
			members[p.Name] = value
		}
	}
	if tagKeys != nil {
		members["tagKeys"] = strings.Join(slices.Compact(slices.Sorted(slices.Values(tagKeys))), ",")
	}
	for _, name := range r.op.headers {
		if value := r.effective(name); value != "" {
			members[name] = value
		}
	}
	switch {
	case r.toDelete != nil:
		objects := make([]any, len(r.toDelete))
		for i, o := range r.toDelete {
			object := map[string]any{"Key": o.Key}
			if o.VersionID != "" {
				object["VersionId"] = o.VersionID
			}
			objects[i] = object
		}
		members["document"] = map[string]any{"Delete": map[string]any{"Object": objects}}
	// settings is the request body if it configures a bucket or an object.
	case len(r.settings) == 0:
	case r.op.name == "PutBucketPolicy":
		members["bucketPolicy"] = string(r.settings)
	default:
		members["document"] = s3xml.Members(r.settings)
	}
	return members
}

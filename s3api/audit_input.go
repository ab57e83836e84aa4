package s3api

// auditInput is the awshttp.Input of a request.
type auditInput struct{ r *request }

// Members returns the parameters of the query, the headers that grant access, and the document that configures a
// bucket.
func (in auditInput) Members() map[string]any {
	r, members := in.r, map[string]any{}
	for _, p := range r.query {
		members[p.Name] = r.query.get(p.Name)
	}
	for _, name := range [...]string{
		"x-amz-acl", "x-amz-grant-full-control", "x-amz-grant-read", "x-amz-grant-read-acp", "x-amz-grant-write",
		"x-amz-grant-write-acp",
	} {
		if value := r.header(name); value != "" {
			members[name] = value
		}
	}
	switch {
	case len(r.bucketDocument) == 0:
	case r.op.name == "PutBucketPolicy":
		members["bucketPolicy"] = string(r.bucketDocument)
	default:
		members["document"] = string(r.bucketDocument)
	}
	return members
}

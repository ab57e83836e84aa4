package s3api

import "github.com/aureole-cloud/aureole/s3api/s3xml"

// getBucketAbac handles GET /bucket?abac
func getBucketAbac(r *request) (*response, error) {
	on, err := r.srv.objects.Buckets.ABAC(r.ctx, r.who, r.bucket)
	if err != nil {
		return nil, err
	}
	status := "Disabled"
	if on {
		status = "Enabled"
	}
	x := s3xml.New("AbacStatus", 128)
	x.Text("Status", status)
	resp := r.ok()
	resp.xml = x.Bytes()
	return resp, nil
}

// putBucketAbac handles PUT /bucket?abac
func putBucketAbac(r *request) (*response, error) {
	// group, required and leaf build the body's XML schema. A leaf lists its allowed values.
	n, err := r.readNode(group("AbacStatus", required(leaf("Status", "Enabled", "Disabled"))))
	if err != nil {
		return nil, err
	}
	if err := r.srv.objects.Buckets.SetABAC(r.ctx, r.who, r.bucket, n.Text("Status") == "Enabled"); err != nil {
		return nil, err
	}
	return r.ok(), nil
}

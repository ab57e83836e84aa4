package s3api

import "github.com/aureole-cloud/aureole/s3api/s3xml"

// getBucketDefaultStorageClass handles GET /bucket?default-storage-class
func getBucketDefaultStorageClass(r *request) (*response, error) {
	class, err := r.srv.objects.Configs.DefaultStorageClass(r.ctx, r.who, r.bucket)
	if err != nil {
		return nil, err
	}
	x := s3xml.New("DefaultStorageClassConfiguration", 256)
	x.Text("DefaultStorageClass", class)
	resp := r.ok()
	resp.xml = x.Bytes()
	return resp, nil
}

// putBucketDefaultStorageClass handles PUT /bucket?default-storage-class
func putBucketDefaultStorageClass(r *request) (*response, error) {
	var in s3xml.DefaultStorageClassConfiguration
	if err := r.readXML("DefaultStorageClassConfiguration", r.srv.cfg.Limits.XMLBody, mustDigest, &in); err != nil {
		return nil, err
	}
	if err := r.srv.objects.Configs.PutDefaultStorageClass(r.ctx, r.who, r.bucket, in.Class); err != nil {
		return nil, err
	}
	return r.ok(), nil
}

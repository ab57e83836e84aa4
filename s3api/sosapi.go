package s3api

import (
	"crypto/md5"
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Veeam's Smart Object Storage API (SOSAPI) 1.0 consists of two objects that the server computes.
const (
	sosapiPrefix = ".system-d26a9498-cb7c-4a87-a44a-8ae204f5ba6c/"
	sosapiSystem = `<?xml version="1.0" encoding="UTF-8"?><SystemInfo><ProtocolVersion>"1.0"</ProtocolVersion>` +
		`<ModelName>"` + ServerName + `"</ModelName><ProtocolCapabilities><CapacityInfo>true</CapacityInfo>` +
		`<UploadSessions>false</UploadSessions><IAMSTS>false</IAMSTS></ProtocolCapabilities></SystemInfo>`
	sosapiCapacity = `<?xml version="1.0" encoding="UTF-8"?><CapacityInfo><Capacity>%d</Capacity>` +
		`<Available>%d</Available><Used>%d</Used></CapacityInfo>`
)

// orSOSAPI serves a generated SOSAPI object if the bucket owner's account asked for one and no real object has that
// key. Otherwise it returns failure, the error from the read.
func (r *request) orSOSAPI(failure error) (*response, error) {
	name, ok := strings.CutPrefix(r.key, sosapiPrefix)
	if !ok || name != "system.xml" && name != "capacity.xml" || errs.KindOf(failure) != errs.NotFound ||
		r.query.has("versionId") {
		return nil, failure
	}
	if b, err := r.authorize(); err != nil {
		return nil, err
	} else if r.who.Anonymous || r.who.AccountID != b.Owner.AccountID {
		return nil, failure
	}
	text := []byte(sosapiSystem)
	if name == "capacity.xml" {
		used, available, err := r.srv.objects.Quotas.Space(r.ctx, r.bucket)
		if err != nil {
			return nil, err
		}
		text = fmt.Appendf(nil, sosapiCapacity, used+available, available, used)
	}
	resp := r.ok()
	resp.set("Content-Type", xmlType)
	resp.set("Last-Modified", httpTime(r.start))
	resp.set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(text)))
	resp.text, resp.length = text, int64(len(text))
	return resp, nil
}

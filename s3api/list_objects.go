package s3api

import (
	"cmp"
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// listObjects handles GET /bucket. This is the first version of the API.
func listObjects(r *request) (*response, error) {
	in, urlEncoded, err := r.listInput()
	if err != nil {
		return nil, err
	}
	for _, c := range [...]struct{ name, called string }{
		{"continuation-token", "continuation-token"}, {"start-after", "startAfter"},
	} {
		if r.query.has(c.name) { // the client would get the first page repeatedly
			return nil, s3err.Newf(s3err.InvalidArgument, "%s only supported in REST.GET.BUCKET with list-type=2",
				c.called).With("ArgumentName", c.name)
		}
	}
	in.StartAfter = r.query.get("marker")
	page, err := r.srv.objects.List(r.ctx, r.who, in)
	if err != nil {
		return nil, err
	}
	x := r.newListing("ListBucketResult", listSize(page))
	x.Text("Name", r.bucket)
	// Dialect holds configured deviations from Amazon. This one leaves the prefix unencoded.
	x.Name("Prefix", in.Prefix, urlEncoded && !r.srv.cfg.Dialect.ListPrefixPlain)
	x.Name("Marker", in.StartAfter, urlEncoded)
	// Without a delimiter clients use the last key as the marker.
	if page.Truncated && in.Delimiter != "" {
		x.Name("NextMarker", page.Next, urlEncoded)
	}
	x.Int("MaxKeys", int64(in.MaxKeys))
	// Version 1 always includes the owners.
	err = r.finishList(x, in, page, urlEncoded, true)
	page.Release()
	if err != nil {
		return nil, err
	}
	resp := r.ok()
	resp.set("x-amz-bucket-region", cmp.Or(page.Region, r.srv.cfg.Region))
	resp.xml = x.Bytes()
	return resp, nil
}

// listObjectsV2 handles GET /bucket?list-type=2
func listObjectsV2(r *request) (*response, error) {
	in, urlEncoded, err := r.listInput()
	if err != nil {
		return nil, err
	}
	if r.query.has("marker") {
		return nil, s3err.Newf(s3err.InvalidArgument,
			"Marker unsupported with REST.GET.BUCKET in list-type=2").With("ArgumentName", "marker")
	}
	startAfter := r.query.get("start-after")
	in.StartAfter = startAfter
	token, hasToken := r.query.lookup("continuation-token")
	switch {
	case hasToken && token == "":
		if !r.srv.cfg.Dialect.EmptyTokenStarts {
			return nil, s3err.Newf(s3err.InvalidArgument,
				"The continuation token provided is incorrect").With("ArgumentName", "continuation-token")
		}
		in.StartAfter = ""
	case hasToken:
		if in.StartAfter, err = decodeToken(token); err != nil {
			return nil, s3err.Argument("continuation-token", token, "The continuation token provided is incorrect")
		}
	}
	page, err := r.srv.objects.List(r.ctx, r.who, in)
	if err != nil {
		return nil, err
	}
	x := r.newListing("ListBucketResult", listSize(page))
	x.Text("Name", r.bucket)
	x.Name("Prefix", in.Prefix, urlEncoded && !r.srv.cfg.Dialect.ListPrefixPlain)
	if hasToken {
		x.Text("ContinuationToken", token)
	}
	if page.Truncated {
		x.Text("NextContinuationToken", encodeToken(page.Next))
	}
	if startAfter != "" && (!hasToken || r.srv.cfg.Dialect.StartAfterWithToken) {
		x.Name("StartAfter", startAfter, urlEncoded)
	}
	x.Int("KeyCount", int64(len(page.Entries)+len(page.CommonPrefixes)))
	x.Int("MaxKeys", int64(in.MaxKeys))
	err = r.finishList(x, in, page, urlEncoded, r.query.get("fetch-owner") == "true")
	page.Release()
	if err != nil {
		return nil, err
	}
	resp := r.ok()
	resp.set("x-amz-bucket-region", cmp.Or(page.Region, r.srv.cfg.Region))
	resp.xml = x.Bytes()
	return resp, nil
}

// listInput returns the parameters that both versions of the API have in common.
func (r *request) listInput() (*object.ListInput, bool, error) {
	urlEncoded, err := r.encodingType()
	if err != nil {
		return nil, false, err
	}
	n, err := r.intParam("max-keys", object.MaxListKeys)
	if err != nil {
		return nil, false, err
	}
	// MinIO's metadata=true extension costs a read for each entry, so its pages are smaller.
	if r.listsMetadata() {
		n = min(n, maxListedMetadata)
	}
	return &object.ListInput{
		Bucket: r.bucket, Prefix: r.query.get("prefix"), Delimiter: r.query.get("delimiter"),
		MaxKeys:  min(n, object.MaxListKeys),
		Restores: r.listsRestores(),
	}, urlEncoded, nil
}

func (r *request) encodingType() (url bool, err error) {
	switch v, present := r.query.lookup("encoding-type"); {
	case !present:
		return false, nil
	case strings.EqualFold(v, "url"):
		return true, nil
	default:
		return false, s3err.Argument("encoding-type", v, "Invalid Encoding Method specified in Request")
	}
}

// listSize estimates the length of the document, so that it needs only one allocation.
func listSize(page *object.ListPage) int {
	n := 1024 + 96*len(page.CommonPrefixes)
	if len(page.Entries) > 0 {
		n += len(page.Entries) * (320 + len(page.Entries[0].Key)*5/4)
	}
	return n
}

// finishList writes the elements that both versions of the API have in common. It writes constant elements of an entry
// together, because entries take most of the time of a listing.
func (r *request) finishList(x *s3xml.Doc, in *object.ListInput, page *object.ListPage, urlEncoded, owner bool) error {
	if in.Delimiter != "" {
		x.Name("Delimiter", in.Delimiter, urlEncoded)
	}
	if urlEncoded {
		x.Text("EncodingType", "url")
	}
	x.Bool("IsTruncated", page.Truncated)
	metadata := r.listsMetadata()
	for i := range page.Entries {
		e := &page.Entries[i]
		x.Lit("<Contents><Key>")
		x.NameText(e.Key, urlEncoded)
		x.Lit("</Key><LastModified>")
		x.ModifiedText(e.LastModified, e.Imported)
		x.Lit("</LastModified><ETag>&quot;")
		x.Lit(e.ETag) // digits and a dash, which need no escaping
		x.Lit("&quot;</ETag>")
		for _, a := range e.Checksums {
			x.Lit("<ChecksumAlgorithm>")
			x.Lit(a.String())
			x.Lit("</ChecksumAlgorithm>")
		}
		if t := e.ChecksumType.String(); len(e.Checksums) > 0 && t != "" {
			x.Lit("<ChecksumType>")
			x.Lit(t)
			x.Lit("</ChecksumType>")
		}
		x.Lit("<Size>")
		x.IntText(e.Size)
		x.Lit("</Size>")
		if owner {
			x.Owner("Owner", e.Owner.CanonicalID, e.Owner.DisplayName)
		}
		x.Lit("<StorageClass>")
		x.Lit(e.StorageClass)
		x.Lit("</StorageClass>")
		writeRestore(x, e.Restore)
		if metadata {
			if err := r.writeListedMetadata(x, e.Key, "", e.ETag); err != nil {
				return err
			}
		}
		x.Lit("</Contents>")
	}
	commonPrefixes(x, page.CommonPrefixes, urlEncoded)
	return nil
}

func commonPrefixes(x *s3xml.Doc, prefixes []string, urlEncoded bool) {
	for _, p := range prefixes {
		x.Lit("<CommonPrefixes><Prefix>")
		x.NameText(p, urlEncoded)
		x.Lit("</Prefix></CommonPrefixes>")
	}
}

package migrate

import (
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// describe copies the source object's metadata into ch. It returns an error if the target would reject that metadata.
func (ch *change) describe(o *Object) (err error) {
	ch.Size, ch.ETag, ch.Verified, ch.notes = o.Size, o.ETag, o.Verified, slices.Clone(o.Notes)
	for _, p := range o.Parts {
		ch.Parts = append(ch.Parts, object.ImportPart(p))
	}
	get := func(name string) string { return toUTF8(strings.Join(o.Header[name], ",")) }
	ch.Headers = object.Headers{
		ContentType: get("Content-Type"), CacheControl: get("Cache-Control"), Expires: get("Expires"),
		ContentDisposition: get("Content-Disposition"), ContentEncoding: get("Content-Encoding"),
		ContentLanguage: get("Content-Language"), WebsiteRedirect: get("X-Amz-Website-Redirect-Location"),
	}
	for _, header := range slices.Sorted(maps.Keys(o.Header)) {
		if name, ok := strings.CutPrefix(header, "X-Amz-Meta-"); ok {
			value := get(header)
			// S3 returns non-ASCII metadata encoded as in RFC 2047.
			if decoded, err := new(mime.WordDecoder).DecodeHeader(value); err == nil {
				value = toUTF8(decoded)
			}
			ch.UserMetadata = append(ch.UserMetadata, object.Meta{Name: strings.ToLower(name), Value: value})
		} else if strings.HasPrefix(header, "X-Amz-Checksum-") {
			ch.setChecksum(checksum.FromHeader(strings.ToLower(header)), get(header), get("X-Amz-Checksum-Type"))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(o.Tags)) {
		more := append(ch.Tags, tagging.Tag{Key: key, Value: o.Tags[key]})
		if err := tagging.Check(more, tagging.MaxOfObject); err != nil {
			ch.notes = append(ch.notes, fmt.Sprintf("without the tag %q: %s", key, reasonOf(err)))
		} else {
			ch.Tags = more
		}
	}
	if class, err := storageclass.Parse(get("X-Amz-Storage-Class")); err != nil {
		ch.notes = append(ch.notes, "has the storage class STANDARD instead of "+get("X-Amz-Storage-Class"))
	} else if class != 0 {
		ch.StorageClass = storageclass.Name(class)
	}
	switch method := get("X-Amz-Server-Side-Encryption"); method {
	case "":
	case "aws:kms", "aws:kms:dsse":
		ch.Encryption = object.EncryptKMS
		if method != "aws:kms" {
			ch.Encryption = object.EncryptKMSTwice
		}
		ch.notes = append(ch.notes, "is encrypted with the account's default KMS key instead of the source's key")
	default:
		ch.Encryption = object.EncryptS3
	}
	if ch.Lock, err = lockOf(o.Header); err != nil {
		return err
	}
	// The target stores these two hashes. A later run compares them to detect changed data or metadata.
	ch.Content = xxhash.Sum64(fmt.Appendf(nil, "%d %q %d %t", ch.Size, ch.ETag, ch.Modified.UnixMilli(), ch.Marker))
	metadata := fmt.Appendf(nil, "%q %q %q %q %d %d %d", ch.Headers, ch.UserMetadata, ch.Tags,
		ch.StorageClass, ch.Lock.Hold, ch.Lock.Retention.Mode, ch.Lock.Retention.Until.UnixMilli())
	ch.Metadata, ch.metadataBytes = xxhash.Sum64(metadata), len(metadata)
	if err := ch.Validate(); err != nil {
		return errors.New(reasonOf(err))
	}
	return nil
}

func (ch *change) setChecksum(a checksum.Algorithm, value, kind string) {
	if !a.Valid() {
		return
	}
	sum, err := checksum.ParseValue(a, value)
	if err != nil {
		ch.notes = append(ch.notes, fmt.Sprintf("without the source's %v, which is malformed", a))
		return
	}
	// Some stores leave out the number of parts.
	if len(ch.Parts) > 0 && (kind == "COMPOSITE" || !a.Allows(sum.Type)) {
		sum.Type = checksum.Composite
	}
	// Drop a composite checksum if the parts that it was computed from are unknown.
	if sum.Type != checksum.Composite || len(ch.Parts) > 0 {
		ch.Checksum = sum
	}
}

// lockOf parses the Object Lock headers. Malformed values are an error, because a copy without its lock would be
// unprotected.
func lockOf(h http.Header) (l object.ObjectLock, err error) {
	// The indexes equal the values of object.LegalHold and object.LockMode.
	hold := slices.Index([]string{"", "ON", "OFF"}, strings.ToUpper(h.Get("X-Amz-Object-Lock-Legal-Hold")))
	mode := slices.Index([]string{"", "GOVERNANCE", "COMPLIANCE"}, strings.ToUpper(h.Get("X-Amz-Object-Lock-Mode")))
	if mode > 0 {
		l.Retention.Until, err = time.Parse(time.RFC3339, h.Get("X-Amz-Object-Lock-Retain-Until-Date"))
		l.Retention.Until = l.Retention.Until.UTC()
	}
	if hold < 0 || mode < 0 || err != nil || l.Retention.Until.Year() < 0 {
		return l, errors.New("the retention or the legal hold is malformed")
	}
	l.Hold, l.Retention.Mode = object.LegalHold(hold), object.LockMode(mode)
	return l, nil
}

// toUTF8 reads a header that is not UTF-8 as ISO 8859-1, as the server does.
func toUTF8(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	runes := make([]rune, len(s))
	for i := range runes {
		runes[i] = rune(s[i])
	}
	return string(runes)
}

// reasonOf returns the text of an error without its operation and its code.
func reasonOf(err error) string {
	if e, ok := errors.AsType[*errs.E](err); ok && e.Msg != "" {
		return e.Msg
	}
	return err.Error()
}

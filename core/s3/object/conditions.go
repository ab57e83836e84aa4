package object

import (
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// any reports whether a condition is set.
func (c WriteConditions) any() bool {
	return c.IfMatch != "" || c.IfNoneMatch != "" || c.IfMatchSize != nil || !c.IfMatchLastModified.IsZero()
}

// bareETag removes the quotes of an ETag. Clients send ETags with and without them.
func bareETag(s string) string {
	if len(s) >= 2 && s[0] == '"' && s[len(s)-1] == '"' {
		return s[1 : len(s)-1]
	}
	return s
}

// matchETag reports whether cur, which must not be nil, has an ETag.
func matchETag(requested string, cur *record) bool {
	return requested == "*" || strings.EqualFold(bareETag(requested), cur.ETag())
}

// checkWrite checks the conditions of a write against the current version. If that is nil or a delete marker, the
// object does not exist.
//
//	If-None-Match: *     412 if the object exists
//	If-Match: etag or *  404 if the object does not exist, 412 if it has another ETag
func (c WriteConditions) checkWrite(key string, cur *record) error {
	absent := cur == nil || cur.Is(rows.FlagMarker)
	if c.IfNoneMatch != "" && !absent && matchETag(c.IfNoneMatch, cur) {
		return preconditionFailed("If-None-Match")
	}
	if c.IfMatch != "" {
		if absent {
			return noSuchKey(key)
		}
		if !matchETag(c.IfMatch, cur) {
			return preconditionFailed("If-Match")
		}
	}
	return nil
}

// checkSince returns an error if the condition of a CompleteMultipartUpload holds only because of a change since the
// upload was created: a write of the ETag that is asked for, or a delete if there must be no object. Amazon wants
// clients to start a new upload then.
func (c WriteConditions) checkSince(key string, cur *record, u *upload) error {
	var condition string
	switch {
	// Upload IDs and version IDs are both ordered by creation time.
	case c.IfMatch != "" && u.id.Before(cur.ID):
		condition = "If-Match"
	case c.IfNoneMatch != "" &&
		(cur == nil && u.KeyExisted || cur != nil && cur.Is(rows.FlagMarker) && u.id.Before(cur.ID)):
		condition = "If-None-Match"
	default:
		return nil
	}
	e := errs.New(errs.Conflict, ConditionalConflict,
		"The conditional request cannot succeed due to a conflicting operation against this resource.")
	e.Detail = map[string]string{"Condition": condition, "Key": key}
	return e
}

// checkDelete checks the conditions of a delete against the version to be deleted. If there is none, only If-Match
// fails. A delete marker matches no ETag, but has a size of zero and a time.
func (c WriteConditions) checkDelete(key string, cur *record) error {
	if cur == nil {
		if c.IfMatch != "" {
			return noSuchKey(key)
		}
		return nil
	}
	switch {
	case c.IfMatch != "" && (cur.Is(rows.FlagMarker) || !matchETag(c.IfMatch, cur)):
		return preconditionFailed("If-Match")
	case c.IfMatchSize != nil && *c.IfMatchSize != cur.Size:
		return preconditionFailed("x-amz-if-match-size")
	case !c.IfMatchLastModified.IsZero() && c.IfMatchLastModified.Unix() != cur.ModifiedTime().Unix():
		return preconditionFailed("x-amz-if-match-last-modified-time")
	}
	return nil
}

func (c *ReadConditions) any() bool {
	return len(c.IfMatch) > 0 || len(c.IfNoneMatch) > 0 || !c.IfModifiedSince.IsZero() || !c.IfUnmodifiedSince.IsZero()
}

// check checks the conditions of a read against r.
func (c *ReadConditions) check(r *record, now time.Time) error {
	switch failed := c.failed(r, now); failed {
	case "":
		return nil
	case "If-None-Match", "If-Modified-Since":
		return notModified(r)
	default:
		return preconditionFailed(failed)
	}
}

// The prefixes of the headers with conditions on the source of a copy or of a rename.
const (
	onCopySource   = "x-amz-copy-source-"
	onRenameSource = "x-amz-rename-source-"
)

// checkSource is like check, but for the source of a copy, where "not modified" is a failed precondition, too.
func (c *ReadConditions) checkSource(prefix string, r *record, now time.Time) error {
	if failed := c.failed(r, now); failed != "" {
		return preconditionFailed(prefix + failed)
	}
	return nil
}

// failed returns the name of the condition that does not hold, or "". As in RFC 9110, section 13.2.2, ETags take
// precedence over dates. Dates are compared in whole seconds, like those in headers. A date in the future is ignored,
// because no client can have received it.
func (c *ReadConditions) failed(r *record, now time.Time) string {
	if !c.any() {
		return ""
	}
	modified := r.ModifiedTime().Truncate(time.Second)
	switch {
	case len(c.IfMatch) > 0:
		if !matchAny(c.IfMatch, r) {
			return "If-Match"
		}
	case !c.IfUnmodifiedSince.IsZero() && modified.After(c.IfUnmodifiedSince):
		return "If-Unmodified-Since"
	}
	switch {
	case len(c.IfNoneMatch) > 0:
		if matchAny(c.IfNoneMatch, r) {
			return "If-None-Match"
		}
	case !c.IfModifiedSince.IsZero() && !modified.After(c.IfModifiedSince) && !c.IfModifiedSince.After(now):
		return "If-Modified-Since"
	}
	return ""
}

func matchAny(etags []string, r *record) bool {
	for _, e := range etags {
		if matchETag(e, r) {
			return true
		}
	}
	return false
}

// notModified returns the error for a 304 response, with the headers that it needs.
func notModified(r *record) error {
	e := errs.New(errs.NotModified, "", "")
	e.Detail = map[string]string{"ETag": r.ETag(), "LastModified": r.ModifiedTime().Format(httpTime)}
	return e
}

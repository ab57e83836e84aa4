package s3api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// deleteObjects handles POST /bucket?delete. The result of each key is independent of the others.
func deleteObjects(r *request) (*response, error) {
	var in s3xml.Delete
	if err := r.readXML("Delete", r.srv.cfg.Limits.DeleteBody, mustDigest, &in); err != nil {
		return nil, err
	}
	if len(in.Objects) == 0 || len(in.Objects) > object.MaxDeleteKeys {
		return nil, s3err.New(s3err.MalformedXML)
	}
	// The audit log records the keys.
	r.toDelete = in.Objects
	owner, err := r.srv.objects.Buckets.Owner(r.ctx, r.bucket)
	if err != nil {
		return nil, err
	}
	if err := r.verifyMFA(); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(in.Objects, func(o s3xml.DeleteObject) bool { return o.VersionID != "" }) {
		// as in Amazon S3, the whole request fails, also for the keys without a version
		if err := r.srv.objects.Configs.CheckMFADelete(r.ctx, r.who, r.bucket); err != nil {
			return nil, err
		}
	}
	outcomes := r.deleteEach(in.Objects)
	if err := refusalOfAll(outcomes, owner.AccountID == r.who.AccountID); err != nil {
		return nil, err
	}
	r.logBatch(in.Objects, outcomes)
	if i := slices.IndexFunc(outcomes, func(d deletion) bool { return errors.Is(d.err, context.Canceled) }); i >= 0 {
		return nil, outcomes[i].err // the request was canceled
	}
	x := s3xml.New("DeleteResult", 64*len(in.Objects))
	for i := range in.Objects {
		r.deleted(x, &in.Objects[i], outcomes[i], in.Quiet)
	}
	resp := r.ok()
	resp.xml = x.Bytes()
	return resp, nil
}

// refusalOfAll returns an error that fails the whole request if no key was deleted and the caller either belongs to
// another account or matches no policy statement about deletes. Such a caller then adds one access log record instead
// of one per key.
func refusalOfAll(outcomes []deletion, ownAccount bool) (refusal error) {
	for _, d := range outcomes {
		switch denial := iam.DenialOf(d.err); {
		// A key was deleted, or a policy statement matched a caller in the owner's account: report each key separately.
		case d.err == nil, denial != nil && ownAccount && len(denial.Statements) > 0:
			return nil
		case denial != nil, !ownAccount && (d.malformed || errs.ReasonOf(d.err) == iam.SlowDown):
			refusal = d.err
		}
	}
	return refusal
}

type deletion struct {
	res *object.DeleteResult
	err error

	malformed bool // the entry was rejected before authorization
}

// deleteEach deletes the keys and returns their outcomes in list order.
func (r *request) deleteEach(list []s3xml.DeleteObject) []deletion {
	outcomes := make([]deletion, len(list))
	entries, bypass := make([]object.DeleteInput, 0, len(list)), r.bypassGovernance()
	for i := range list {
		o := &list[i]
		conditions, err := entryConditions(o)
		if err != nil {
			outcomes[i] = deletion{err: err, malformed: true}
			continue
		}
		entries = append(entries, object.DeleteInput{
			Key: o.Key, VersionID: o.VersionID, Conditions: conditions, BypassGovernance: bypass,
		})
	}
	ctx := object.WithProgress(r.ctx, func() { httpd.RecordProgress(r.fctx) })
	done := r.srv.objects.DeleteMany(ctx, r.who, r.bucket, entries)
	for i := range outcomes {
		if !outcomes[i].malformed {
			outcomes[i], done = deletion{res: &done[0].DeleteResult, err: done[0].Err}, done[1:]
		}
	}
	return outcomes
}

// deleted writes the result for one key.
func (r *request) deleted(x *s3xml.Doc, o *s3xml.DeleteObject, d deletion, quiet bool) {
	if d.err != nil {
		e := s3err.From(d.err)
		if e.Code == s3err.InvalidArgument && s3err.Detail(d.err, "ArgumentName") == "versionId" {
			e = s3err.New(s3err.NoSuchVersion) // in DeleteObjects, an invalid version ID counts as not found
		}
		if e.Cause != nil && e.Status != http.StatusForbidden {
			r.srv.log.Error("delete", "req", r.id, "bucket", r.bucket, "key", o.Key, "err", e.Cause)
			// The response is still 200, so pass the failure to the observer separately.
			r.partErr = e.Cause
		}
		x.Open("Error")
		x.Text("Key", o.Key)
		x.Optional("VersionId", o.VersionID)
		x.Text("Code", string(e.Code))
		x.Text("Message", e.Message)
		x.Close("Error")
		return
	}
	if quiet {
		return
	}
	x.Open("Deleted")
	x.Text("Key", o.Key)
	x.Optional("VersionId", o.VersionID)
	if d.res.DeleteMarker {
		x.Bool("DeleteMarker", true)
		x.Optional("DeleteMarkerVersionId", d.res.VersionID)
	}
	x.Close("Deleted")
}

// entryConditions returns the conditions for one key of the list.
func entryConditions(o *s3xml.DeleteObject) (object.WriteConditions, error) {
	c := object.WriteConditions{IfMatch: bareETag(o.ETag), IfMatchSize: o.Size}
	if o.LastModifiedTime != "" {
		t, ok := parseTime(o.LastModifiedTime)
		if !ok {
			return c, s3err.Newf(s3err.InvalidArgument, "Invalid LastModifiedTime")
		}
		c.IfMatchLastModified = t.Truncate(time.Second)
	}
	return c, nil
}

package adminapi

import (
	"context"
	"net/http"

	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// restoreToTime acts with the caller's S3 permissions. On the admin socket it covers the buckets of all accounts.
func (h *handler) restoreToTime(r *http.Request) (any, error) {
	var in object.PointInTimeInput
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	who := callOf(r).who
	page, err := h.Objects.RestoreToTime(r.Context(), who, in)
	if who != nil && errs.KindOf(err) == errs.Denied {
		return nil, &errs.E{Kind: errs.Denied, Reason: awsjson.AccessDenied, Err: err,
			Msg: "User: " + who.ARN + " is not authorized to perform: s3:ListBucketVersions on the bucket " + in.Bucket}
	}
	return page, err
}

// RestoreToTime previews or restores one page of a versioned bucket's keys.
func (c *Client) RestoreToTime(ctx context.Context, in object.PointInTimeInput) (p object.PointInTimePage, err error) {
	err = c.call(ctx, http.MethodPost, "buckets/restore-to-time", in, &p)
	return p, err
}

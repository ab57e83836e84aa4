package s3api

import (
	"net/http"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
)

// meter counts a request for billing. Deletes are free, as on AWS. So are rejected requests, so that an unauthorized
// client cannot run up the bill of a private bucket.
func (r *request) meter(e *awshttp.Event) {
	// Website error documents and Select records are sent even with an error. responded is nonzero if a body was
	// streamed, and selected is set by a Select query.
	served := e.Status < http.StatusBadRequest && e.Code == "" || r.responded != 0 || r.selected != nil
	billed := served || e.Status == http.StatusNotModified || e.Code == "NoSuchKey"
	free := e.Method == http.MethodDelete || e.Method == http.MethodOptions || e.Operation == "DeleteObjects"
	if r.srv.tally == nil || !billed || free || e.Status >= http.StatusInternalServerError {
		return
	}
	// A request without a bucket is billed to the caller's account.
	payer := rows.Metered(e.Account, "")
	if e.Bucket != "" {
		payer = r.srv.objects.Configs.PayerOf(r.ctx, e.Bucket, e.Account)
	}
	if e.Method == http.MethodPut || e.Method == http.MethodPost && e.Operation != "SelectObjectContent" ||
		strings.HasPrefix(e.Operation, "List") {
		r.srv.tally.Add(payer, rows.WritesAndLists, 1)
	} else {
		r.srv.tally.Add(payer, rows.OtherRequests, 1)
	}
	if served {
		r.srv.tally.Add(payer, rows.TrafficIn, e.BytesIn)
		r.srv.tally.Add(payer, rows.TrafficOut, e.BytesOut)
	}
	if retrieval := storageclass.RetrievalType(r.readClass); served && retrieval != "" {
		// Archived objects were already billed by their restore.
		if class, _ := storageclass.Parse(r.readClass); !storageclass.Archived(class) {
			r.srv.tally.Add(payer, retrieval, e.BytesOut)
		}
	}
}

// meterRestore counts the retrieval of an archived version, and its readable copy.
func (r *request) meterRestore(res *object.RestoreResult) {
	payer := r.srv.objects.Configs.PayerOf(r.ctx, r.bucket, r.who.AccountID)
	// Extending an existing restore retrieves nothing.
	if !res.Already {
		r.srv.tally.Add(payer, storageclass.RetrievalType(res.StorageClass), res.Size)
	}
	r.srv.tally.Add(payer, rows.RestoredCopy, res.Size*res.AddedDays)
}

// Package object implements the S3 rules for buckets, objects, versions and multipart uploads, and stores them as rows
// and blobs.
//
// It guarantees that every successful write is durable and visible to all later reads and listings, that conditional
// writes are atomic, and that incomplete writes are never visible. Its interface consists of plain Go values and errors
// of type errs.E. It does not depend on HTTP, XML or request signatures.
//
// Objects up to Config.InlineLimit are stored by the commit that creates the object. Larger ones are first written to
// blobs, and the commit only refers to them.
//
// [Service] implements the requests on objects. Its fields implement the requests on buckets, bucket configurations,
// multipart uploads, annotations and quotas. Background work is in the packages below this one. DESIGN.md in this
// directory describes the parts, the rows and the invariants.
package object

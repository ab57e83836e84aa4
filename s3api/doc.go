// Package s3api is the front end for the S3 REST API. It translates requests into calls of core/s3/object, and results
// into responses.
//
// A request passes through these steps: receive (request.go, target.go), find the operation (operations.go),
// authenticate (auth.go), run its handler, which is in a file of its own (e.g. put_object.go), and respond
// (response.go). Only respond writes responses, including errors. Handlers open the body with functions in body.go.
// These decode it, verify its length and signatures, and pass checksums to core/s3/object, which compares them.
//
// # Guarantees
//
//   - A request has no effect before its signature is verified. With "Expect: 100-continue" the client is not even
//     asked for the body before that.
//   - Keys are passed to core/s3/object exactly as sent. They are percent-decoded once, but never cleaned, joined or
//     split.
//   - An object becomes visible only if the length, signatures and checksums of its body are right.
//   - Every response has Date, x-amz-request-id and x-amz-id-2, even if the request could not be parsed. Every request
//     is reported to the Observer once.
//   - The memory for a request is limited, whatever its body: objects are streamed, and the size of XML documents and
//     form fields is limited.
//   - Strings that fasthttp reuses are never kept after the end of a request.
//
// The package implements only the protocol. Rules such as whether a key may be overwritten are in core/s3/object. It
// must not import packages of storage.
package s3api

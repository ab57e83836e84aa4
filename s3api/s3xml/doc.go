// Package s3xml encodes and decodes the XML documents of the S3 REST protocol. It has types for the bodies of requests,
// a decoder that is safe for untrusted input, and an encoder that appends to a buffer, because some responses are
// generated thousands of times per second.
//
// The memory for a document is proportional to its length: document types and entity declarations are refused, and the
// depth and the number of elements are limited. Object keys cannot make a response malformed: characters that XML 1.0
// does not allow are written as references, as in S3. Strict parsers refuse these, so clients should ask for
// encoding-type=url. Bytes that are not UTF-8 are written as U+FFFD.
//
// The package does not depend on HTTP, and has no rules of S3 except the names of elements.
package s3xml

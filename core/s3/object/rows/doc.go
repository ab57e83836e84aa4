// Package rows contains the keys and the encodings of the rows of buckets and objects. ../DESIGN.md lists them.
//
// Decoders read what every earlier release has written. They return an error for a newer schema and for
// malformed bytes, and allocate no more than their input justifies.
//
// The package does no I/O, and knows nothing of requests, permissions or the S3 rules.
package rows

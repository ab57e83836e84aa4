// Package wire speaks S3 over a bare connection: it writes requests byte by byte, signed or deliberately broken, and
// reads responses without a client library.
//
// Tests use the package for requests that no SDK would send: bodies shorter than declared, wrong signatures, raw SigV2.
// The benchmark uses it because a load generator that shares two cores with the server must be very cheap. The
// signatures are written from Amazon's documentation and share no code with the server, so that the same mistake cannot
// be on both sides.
package wire

// Package s3err contains the S3 error codes with their status and message, generates the XML documents of errors, and
// converts errors of core (errs.E, sigv4.Error) to codes.
//
// Every code that s3api returns has a constant and a row in the table. The cause of an internal error is never sent to
// the client. It is kept in Cause for the log.
package s3err

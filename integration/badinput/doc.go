// Package badinput sends the server invalid input: broken framing, wrong lengths and checksums, bombs, and slow or
// vanishing connections. Every case must get S3's own error, store nothing, and leak neither memory nor goroutines. The
// package has only tests.
package badinput

// Package quick is "make test-quick": one short scenario for each service, a cluster and a region pair, on real servers
// in virtual time (see cmd/cloudtest).
//
// It is a single test binary that needs no library beyond those of the server, so it costs little more than building
// the server. A scenario checks that a service has its main effect. Edge cases belong in the service's own tests.
package quick

// Package migration tests "aureole migrate". The sources of "make test" are a second server and hostile endpoints.
// Those of "make test-long WHAT=migration" and "make bench WHAT=migration" are the real programs.
//
// The comparison of source and target uses AWS's SDK, and shares no code with the command.
package migration

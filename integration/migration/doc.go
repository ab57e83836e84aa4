// Package migration tests "aureole migrate". Under "make test", the migration sources are a second server and hostile
// endpoints. "make test-long WHAT=migration" and "make bench WHAT=migration" use the real third-party servers.
//
// The comparison of source and target uses AWS's SDK, and shares no code with the command.
package migration

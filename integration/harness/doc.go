// Package harness runs the real binary for tests of the whole system. It builds the binary and starts servers with data
// directories, free ports and access keys. It waits until a server is ready, and can stop it, kill it and start it
// again with the same data.
//
// When a test ends, the harness stops all servers that it started. It fails the test if a server panicked, reported a
// data race, or did not exit with status 0 after SIGTERM. After every failure it prints the end of the server's log.
// The harness only uses the command line and the admin listener of the binary. It imports no packages of the server, so
// the tests use the server in the same way as its users.
//
// Environment:
//
//	AUREOLE_TEST_BINARY      use this binary instead of building one
//	AUREOLE_TEST_RACE        build with the race detector if not empty
//	AUREOLE_TEST_ENDPOINT    run client tests against this server instead (with AUREOLE_TEST_ACCESS_KEY and
//	                         AUREOLE_TEST_SECRET_KEY; AUREOLE_TEST_TLS_ENDPOINT and AUREOLE_TEST_CA for TLS),
//	                         to find out whether a failure is caused by Aureole or by the client
//	AUREOLE_TEST_CLUSTER     if not empty, each server of Start is the third node of a cluster of its own
//	AUREOLE_TEST_INDEX       if "mysql", each server of Start keeps its index in a MySQL database of its own
//	AUREOLE_TEST_CACHE       directory of the programs that setup.sh installs (default: ~/.cache/aureole-test)
package harness

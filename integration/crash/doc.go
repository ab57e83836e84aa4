// Package crash injects faults into a running server and checks its guarantees. The tests kill the server at random
// moments under concurrent writers, damage its segment files while it serves, and add and remove devices under load.
//
// Every acknowledged write must exist with the right bytes. A write in progress is either complete or absent, and its
// outcome does not change once it has been observed. Listings agree with reads. Damaged data is repaired from other
// replicas or reported, and is never served. The package has only tests.
package crash

package quick

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
)

// roundTrip is the time of a round trip between the nodes of a distant cluster. Nothing else takes much virtual time.
const roundTrip = 20 * time.Millisecond

// distantCluster returns a client for each node of a cluster with the versioned bucket "files".
func distantCluster(t *testing.T, cloud *cloudtest.Cloud) (clients []*client) {
	for _, node := range cloud.StartCluster(3) {
		clients = append(clients, newClient(t, node))
	}
	clients[0].must(s3("PUT", "/files", ""))
	clients[0].must(s3("PUT", "/files?versioning",
		"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
	cloud.Network.Delay(func(from, to netip.Addr) time.Duration {
		if from == to || from == cloud.Client.IP || to == cloud.Client.IP {
			return 0
		}
		return roundTrip / 2
	})
	return clients
}

// roundTrips returns the number of round trips between nodes that a call waits for.
func (c *client) roundTrips(call tenant.Call) (int, tenant.Body) {
	started := time.Now()
	body := c.must(call)
	return int(time.Since(started).Round(roundTrip) / roundTrip), body
}

func deleteObjects(bucket, entries string) tenant.Call {
	body := "<Delete>" + entries + "</Delete>"
	sum := md5.Sum([]byte(body))
	return s3("POST", "/"+bucket+"?delete", body).With("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
}

func TestDeleteObjectsNeedsFewRoundTripsThroughAnyNode(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		clients := distantCluster(t, cloud)
		for n, c := range clients {
			var keys, versions strings.Builder
			for i := range 1000 {
				fmt.Fprintf(&keys, "<Object><Key>%04d</Key></Object>", i)
			}
			creating, created := c.roundTrips(deleteObjects("files", keys.String()))
			for i, id := range created.Texts("DeleteMarkerVersionId") {
				fmt.Fprintf(&versions, "<Object><Key>%04d</Key><VersionId>%s</VersionId></Object>", i, id)
			}
			// The next node may not know yet that the markers are committed.
			removing, removed := clients[(n+1)%3].roundTrips(deleteObjects("files", versions.String()))
			t.Logf("node %d: %d and %d round trips", n, creating, removing)
			if got := len(removed.Texts("DeleteMarker")); got != 1000 || max(creating, removing) > 15 {
				t.Errorf("%d delete markers were created in %d round trips and removed in %d, want 1000 in at most 15",
					got, creating, removing)
			}
			c.want(s3("GET", "/files?versions", ""), "Key")
		}
	})
}

func TestPutNeedsTwoRoundTripsThroughAFollower(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		for n, c := range distantCluster(t, cloud) {
			// The first calls renew the node's lease on the control shard, and end the other nodes' read leases.
			c.must(s3("PUT", "/files/first", ""))
			c.must(s3("PUT", "/files/second", ""))
			var creations, overwrites []int
			for i := range 5 {
				path := fmt.Sprint("/files/", n, "-", i)
				created, _ := c.roundTrips(s3("PUT", path, "new").With("If-None-Match", "*"))
				overwritten, _ := c.roundTrips(s3("PUT", path, "overwritten"))
				creations, overwrites = append(creations, created), append(overwrites, overwritten)
			}
			// Every 150 ms, one request of any kind also waits for a new lease on the control shard. So the fastest
			// call shows what a PUT itself needs.
			if max(slices.Min(creations), slices.Min(overwrites)) > 2 {
				t.Errorf("through node %d, new keys took %v round trips and overwrites %v, want 2", n, creations,
					overwrites)
			}
		}
	})
}

// A follower learns late that an entry is committed, so each of these calls begins with an outdated replica.
func TestConditionalPutSeesTheWriteThroughAnotherNode(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		clients := distantCluster(t, cloud)
		etag := func(body string) string { return fmt.Sprintf(`"%x"`, md5.Sum([]byte(body))) }
		for n := range 6 {
			a, b, path := clients[n%3], clients[(n+1+n/3)%3], fmt.Sprint("/files/", n)
			a.must(s3("PUT", path, "1"))
			b.wantError(s3("PUT", path, "lost").With("If-None-Match", "*"), "PreconditionFailed")
			a.must(s3("PUT", path, "2"))
			b.must(s3("PUT", path, "3").With("If-Match", etag("2")))
			a.wantError(s3("PUT", path, "lost").With("If-Match", etag("2")), "PreconditionFailed")
			a.must(s3("DELETE", path, ""))
			b.must(s3("PUT", path, "4").With("If-None-Match", "*"))
			a.must(s3("PUT", path, "5"))
			if got := len(b.must(s3("GET", fmt.Sprint("/files?versions&prefix=", n), "")).Texts("Key")); got != 6 {
				t.Errorf("%s has %d versions, want 6", path, got)
			}
		}
	})
}

//go:build long

package ec2api

import (
	"testing"
	"time"
)

func TestExpiredFleetTerminatesItsInstances(t *testing.T) {
	f := newLaunchFixture(t)
	f.names["fleet"] = f.made(f.owner, "CreateFleet&TerminateInstancesWithExpiration=true&"+fleetOf+"2&ValidUntil="+
		time.Now().Add(10*time.Second).UTC().Format(time.RFC3339), "fleetId")
	f.shows(f.owner, theFleet, "fleetState", "deleted")
	f.awaitCount(itsInstances+"&Filter.2.Name=instance-state-name&Filter.2.Value=terminated", 2)
}

func TestLargestFleetIsLaunchedAndDeleted(t *testing.T) {
	f := newLaunchFixture(t)
	f.names["fleet"] = f.made(f.owner, "CreateFleet&"+fleetOf+"1000"+ofSpot, "fleetId")
	f.shows(f.owner, theFleet, "activityStatus", "fulfilled")
	f.returns(f.owner, "DeleteFleets&TerminateInstances=true&FleetId={fleet}")
	f.shows(f.owner, theFleet, "fleetState", "deleted")
	f.awaitCount("DescribeSpotInstanceRequests&Filter.Name=state&Filter.Value=closed", 1000)
}

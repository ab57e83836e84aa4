//go:build system

package ec2

import (
	"net"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The system tier can afford few boots, so one guest shows that the firewall, volumes and snapshots work together
// from launch to termination. The long tier has the details of each.
func TestGuestLivesWithFirewallVolumeAndSnapshot(t *testing.T) {
	m, ctx := guests(t).launchVM(t), t.Context()
	if got := m.do(t, "imds meta-data/instance-id"); got != m.id {
		t.Errorf("the metadata service gives the instance ID %q, want %s", got, m.id)
	}

	wantRecords := m.logFlows(t)
	m.do(t, "httpd -p 7000")
	web := net.JoinHostPort(*m.describe(t, m.id).PublicIpAddress, "7000")
	if reaches(web, time.Second) {
		t.Errorf("connected to %s, want no connection without a rule", web)
	}
	rule := []types.IpPermission{{IpProtocol: new("tcp"), FromPort: new(int32(7000)), ToPort: new(int32(7000)),
		IpRanges: []types.IpRange{{CidrIp: new("0.0.0.0/0")}}}}
	testutil.MustGet(m.AuthorizeSecurityGroupIngress(ctx,
		&ec2.AuthorizeSecurityGroupIngressInput{GroupId: &m.group, IpPermissions: rule}))(t)
	testutil.Eventually(t, "the rule opens the port", func() bool { return reaches(web, time.Second) })
	testutil.MustGet(m.RevokeSecurityGroupIngress(ctx,
		&ec2.RevokeSecurityGroupIngressInput{GroupId: &m.group, IpPermissions: rule}))(t)
	testutil.Eventually(t, "the port closes without the rule", func() bool { return !reaches(web, time.Second) })

	console := m.connectThroughEndpoint(t)

	volume := m.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: new(int32(1))})
	atSnapshot := m.writeRandom(t, volume, 0)
	snapshot := m.snapshot(t, volume)
	m.awaitSnapshot(t, snapshot)
	latest := m.writeRandom(t, volume, 4)
	restored := m.plug(t, "/dev/sdg", ec2.CreateVolumeInput{SnapshotId: &snapshot})

	testutil.MustGet(m.StopInstances(ctx, &ec2.StopInstancesInput{InstanceIds: []string{m.id}}))(t)
	m.await(t, m.id, types.InstanceStateNameStopped, boot)
	console.WantEnd(t, "the session has ended")
	m.noLeaks(t)
	testutil.MustGet(m.StartInstances(ctx, &ec2.StartInstancesInput{InstanceIds: []string{m.id}}))(t)
	m.login(t)
	for id, want := range map[string]string{volume: latest, restored: atSnapshot} {
		if got := m.sum(t, id); got != want {
			t.Errorf("after a stop and a start, %s has the checksum %s, want %s", id, got, want)
		}
	}
	wantRecords("ingress 7000 REJECT", "ingress 7000 ACCEPT") // delivered since the VPC left the host at the stop
	// The cleanup of guests terminates the instance, and checks that nothing of it is left on the host.
}

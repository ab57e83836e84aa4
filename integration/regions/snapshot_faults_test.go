//go:build long

package regions

import (
	"context"
	"encoding/binary"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/dlm"
	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestSnapshotCopyResumesAfterKillsAndCuts(t *testing.T) {
	p := startPair(t, "--hypervisor", "off")
	a, b := p.disks(p.a, p.root), p.disks(p.b, p.root)
	const count, size = 256, 256 * blockSize
	want := randomBlocks(1, count, 1)
	source := a.write(1, "", true, want)
	p.cli(p.a, "region", "limit", "8MiB")
	id := testutil.MustGet(b.copyFrom(a, source))(t)
	for n, victim := range []*harness.Server{p.b, nil, p.a} {
		testutil.Eventually(t, "the next quarter", func() bool { return p.link.Bytes() > int64(n+1)*size/4 })
		if victim == nil {
			p.link.Cut()
			p.link.Restore()
		} else {
			victim.Kill()
			testutil.Must(t, victim.Start())
		}
	}
	b.awaitSnapshots(1)
	b.wantContent(id, want)
	sent := float64(p.link.Bytes()) / size
	t.Logf("%.3f times the size was sent", sent)
	if sent > 1.24 {
		t.Errorf("%.2f times the size was sent, so a quarter was sent twice", sent)
	}
}

// shiftedSigner signs for a server whose clock is ahead.
type shiftedSigner struct{ ahead time.Duration }

func (s *shiftedSigner) SignHTTP(
	ctx context.Context, c aws.Credentials, r *http.Request, hash, service, region string, _ time.Time,
	options ...func(*v4.SignerOptions),
) error {
	return v4.NewSigner().SignHTTP(ctx, c, r, hash, service, region, time.Now().Add(s.ahead), options...)
}

func TestSnapshotRetentionOverDays(t *testing.T) {
	harness.UseShiftedClocks(t)
	clock := testutil.MustGet(os.Create(t.TempDir() + "/clock"))(t)
	defer clock.Close()
	setClocks := func(ahead time.Duration) {
		seconds := binary.NativeEndian.AppendUint64(nil, uint64(ahead.Seconds()))
		testutil.MustGet(clock.WriteAt(append(seconds, seconds...), 0))(t)
	}
	setClocks(0)
	p := startPair(t, "--hypervisor", "test")
	a, b, signer := p.disks(p.a, p.root), p.disks(p.b, p.root), new(shiftedSigner)
	for _, c := range []*diskClient{a, b} {
		c.Client = ec2.New(c.Options(), func(o *ec2.Options) { o.HTTPSignerV4, o.AuthSchemes = signer, nil })
	}
	// pass lets time pass while some servers are stopped.
	pass := func(d time.Duration, servers ...*harness.Server) {
		for _, s := range servers {
			s.Kill()
			s.SetEnv("TEST_CLOCK", clock.Name())
		}
		signer.ahead += d
		setClocks(signer.ahead)
		for _, s := range servers {
			testutil.Must(t, s.Start())
			p.cli(s, "admin", "confirm-clock")
		}
	}
	role := a.createRole()
	a.createVolume("backup")
	deleted := a.createPolicy(&dlm.CreateLifecyclePolicyInput{
		DefaultPolicy: "VOLUME", ExecutionRoleArn: role, Description: new("all"), State: "ENABLED",
		RetainInterval: new(int32(2)), ExtendDeletion: new(true),
	})
	a.awaitSnapshots(1)
	testutil.MustGet(a.dlm.DeleteLifecyclePolicy(t.Context(), &dlm.DeleteLifecyclePolicyInput{PolicyId: &deleted}))(t)
	p.link.Cut()
	a.createPolicy(dailyPolicy(role, "VOLUME", "backup"))
	testutil.Eventually(t, "the backlog in the status", func() bool {
		out, _ := p.a.CLI("status")
		return strings.Contains(out, "lifecycle-policies keeps failing because the paired region is unavailable")
	})
	p.link.Restore()
	b.awaitSnapshots(1)

	pass(25*time.Hour, p.b, p.a)
	b.awaitSnapshots(2)
	a.awaitSnapshots(1, policyFilter, deleted)
	pass(25*time.Hour, p.b, p.a)
	b.awaitSnapshots(1, runFilter, "3")
	b.awaitSnapshots(2)
	a.awaitSnapshots(1)

	p.destroy(p.a)
	pass(100*time.Hour, p.b)
	b.awaitSnapshots(0, runFilter, "2")
	b.awaitSnapshots(1, runFilter, "3")
}

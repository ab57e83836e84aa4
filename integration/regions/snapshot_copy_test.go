package regions

import (
	"bytes"
	"maps"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func randomBlocks(seed uint64, count, step int32) diskBlocks {
	all := diskBlocks{}
	for n := range count {
		all[n*step] = harness.Bytes(seed<<32+uint64(n), blockSize)
	}
	return all
}

func TestSnapshotCopySendsOnlyChangedBlocks(t *testing.T) {
	t.Parallel()
	p := startPair(t, "--hypervisor", "off")
	a, b := p.disks(p.a, p.root), p.disks(p.b, p.root)
	for _, encrypted := range testutil.Size([]bool{true}, []bool{true, false}) {
		const count, step = 100, 200 // over two segments of the manifest
		want := randomBlocks(1, count, step)
		first := a.write(20, "", encrypted, want)
		older := testutil.MustGet(b.copyFrom(a, first))(t)
		b.awaitSnapshots(1, "snapshot-id", older)

		// A hundredth of the pages changes, scattered over two thirds of the blocks. One block is discarded.
		changed := diskBlocks{99 * step: make([]byte, blockSize)}
		for n := range int32(64) {
			changed[n*step] = bytes.Clone(want[n*step])
			copy(changed[n*step][n*8192:], harness.Bytes(uint64(n), 8192))
		}
		second := a.write(20, first, false, changed)
		testutil.Must(t, a.deleteSnapshot(first)) // the source need not keep what the target has
		before := p.link.Bytes()
		newer := testutil.MustGet(b.copyFrom(a, second))(t)
		got := b.awaitSnapshots(1, "snapshot-id", newer)[0]
		sent := 100 * float64(p.link.Bytes()-before) / (count * blockSize)
		t.Logf("encrypted %v: %.3f %% were sent", encrypted, sent)
		if sent > 2 {
			t.Errorf("after a change of 1 %%, the copy has sent %.2f %%, want at most 2", sent)
		}
		if *got.Encrypted != encrypted || encrypted && !strings.Contains(*got.KmsKeyId, ":site-b:") {
			t.Errorf("the copy is encrypted: %v, want %v with a key of site-b", *got.Encrypted, encrypted)
		}
		b.wantContent(older, want)
		testutil.Must(t, b.deleteSnapshot(older))
		maps.Copy(want, changed)
		delete(want, 99*step)
		b.wantContent(newer, want)
	}
}

func TestSnapshotCopyNeedsTheRightsOfBothRegionsAndTheQuota(t *testing.T) {
	inVirtualTime(t, testSnapshotCopyNeedsTheRightsOfBothRegionsAndTheQuota,
		"--hypervisor", "off", "--quota", "snapshot-bytes=4MiB")
}

func testSnapshotCopyNeedsTheRightsOfBothRegionsAndTheQuota(t *testing.T, p *virtualPair) {
	ctx := t.Context()
	a, b := p.disks(p.a, p.root), p.disks(p.b, p.root)
	id := a.write(1, "", false, randomBlocks(1, 5, 1))
	key := p.createUser(p.a, "ann", "AmazonS3ReadOnlyAccess")
	testutil.MustGet(a.iam.PutUserPolicy(ctx, &iam.PutUserPolicyInput{
		UserName: new("ann"), PolicyName: new("copy"), PolicyDocument: new(`{"Version":"2012-10-17","Statement":[
			{"Effect":"Allow","Action":"ec2:CopySnapshot","Resource":"arn:aws:ec2:site-b::snapshot/*"},
			{"Effect":"Allow","Action":"ec2:CopySnapshot","Resource":"arn:aws:ec2:site-a::snapshot/*",
			 "Condition":{"StringEquals":{"aws:ResourceTag/export":"true"}}}]}`),
	}))(t)
	ann := p.disks(p.b, key)
	testutil.Eventually(t, "a refusal by the source", func() bool {
		_, err := ann.copyFrom(a, id)
		return testutil.ErrorCode(err) == "UnauthorizedOperation" && strings.Contains(err.Error(), "source region")
	})
	testutil.MustGet(a.CreateTags(ctx,
		&ec2.CreateTagsInput{Resources: []string{id}, Tags: ec2Tag("", "export", "true")[0].Tags}))(t)
	testutil.MustGet(ann.copyFrom(a, id))(t)
	_, err := b.copyFrom(a, id)
	b.wantCode("a copy beyond the quota", "SnapshotLimitExceeded", err)

	operator := p.disks(p.a, operatorOf(p.a))
	foreign := operator.write(1, "", false, nil)
	_, err = b.copyFrom(a, foreign)
	b.wantCode("a copy of another account's snapshot", "InvalidSnapshot.NotFound", err)
	testutil.MustGet(operator.ModifySnapshotAttribute(ctx, &ec2.ModifySnapshotAttributeInput{
		SnapshotId: &foreign, Attribute: "createVolumePermission", OperationType: "add", UserIds: []string{p.account},
	}))(t)
	_, err = b.copyFrom(a, foreign)
	b.wantCode("a copy of a shared snapshot", "InvalidParameterValue", err)
	b.awaitSnapshots(1)
}

//go:build long

package ec2

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ebs"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const blockSize = 512 << 10

// direct is a client of the EBS direct APIs.
type direct struct{ *ebs.Client }

func directOf(s *harness.Server, access, secret string) direct {
	return direct{
		ebs.New(ebs.Options{
			Region: s.Region, BaseEndpoint: &s.Endpoint,
			Credentials: credentials.NewStaticCredentialsProvider(access, secret, ""),
		}),
	}
}

func checksum(data []byte) *string {
	sum := sha256.Sum256(data)
	return new(base64.StdEncoding.EncodeToString(sum[:]))
}

func blockOf(id *string, index int32, fill byte) *ebs.PutSnapshotBlockInput {
	data := bytes.Repeat([]byte{fill}, blockSize)
	return &ebs.PutSnapshotBlockInput{SnapshotId: id, BlockIndex: &index, BlockData: bytes.NewReader(data),
		DataLength: aws.Int32(blockSize), Checksum: checksum(data), ChecksumAlgorithm: "SHA256"}
}

// write creates a snapshot in which each given block is filled with one byte value.
func (d direct) write(t *testing.T, in ebs.StartSnapshotInput, blocks map[int32]byte) *string {
	t.Helper()
	in.VolumeSize = aws.Int64(1)
	id := testutil.MustGet(d.StartSnapshot(t.Context(), &in))(t).SnapshotId
	var sums []byte
	var g errgroup.Group
	g.SetLimit(8)
	for _, index := range slices.Sorted(maps.Keys(blocks)) {
		put := blockOf(id, index, blocks[index])
		sums = testutil.MustGet(base64.StdEncoding.AppendDecode(sums, []byte(*put.Checksum)))(t)
		g.Go(func() error { return errorOf(d.PutSnapshotBlock(t.Context(), put)) })
	}
	testutil.MustGet(id, g.Wait())(t)
	testutil.MustGet(d.CompleteSnapshot(t.Context(),
		&ebs.CompleteSnapshotInput{SnapshotId: id, ChangedBlocksCount: new(int32(len(blocks))),
			Checksum: checksum(sums), ChecksumAlgorithm: "SHA256", ChecksumAggregationMethod: "LINEAR"}))(t)
	return id
}

func (d direct) fill(t *testing.T, id *string, index *int32, token *string) byte {
	t.Helper()
	out := testutil.MustGet(
		d.GetSnapshotBlock(t.Context(),
			&ebs.GetSnapshotBlockInput{SnapshotId: id, BlockIndex: index, BlockToken: token}))(t)
	defer out.BlockData.Close()
	data := testutil.MustGet(io.ReadAll(out.BlockData))(t)
	if *out.Checksum != *checksum(data) || *out.DataLength != blockSize || bytes.Count(data, data[:1]) != blockSize {
		t.Errorf("block %d: %d bytes, %+v", *index, len(data), out)
	}
	return data[0]
}

func (d direct) read(t *testing.T, id *string) map[int32]byte {
	t.Helper()
	all := map[int32]byte{}
	for pages := ebs.NewListSnapshotBlocksPaginator(d,
		&ebs.ListSnapshotBlocksInput{SnapshotId: id, MaxResults: aws.Int32(100)}); pages.HasMorePages(); {
		for _, b := range testutil.MustGet(pages.NextPage(t.Context()))(t).Blocks {
			all[*b.BlockIndex] = d.fill(t, id, b.BlockIndex, b.BlockToken)
		}
	}
	return all
}

func errorOf[T any](_ T, err error) error { return err }

// Blocks that were written can be read back: after a kill of the server, through a volume, and from a backup.
func TestEBSDirectAPIsReturnWrittenBlocks(t *testing.T) {
	c, ctx := start(t, "libvirt"), t.Context()
	d := directOf(c.Server, c.AccessKey, c.SecretKey)
	want := map[int32]byte{}
	for n := range int32(103) {
		want[n*20] = byte(1 + n%5)
	}
	first := d.write(t, ebs.StartSnapshotInput{}, want)
	change := map[int32]byte{0: 0, 20: 9, 2047: 8}
	second := d.write(t, ebs.StartSnapshotInput{ParentSnapshotId: first}, change)
	sealed := d.write(t, ebs.StartSnapshotInput{Encrypted: aws.Bool(true), ClientToken: aws.String("once")},
		map[int32]byte{5: 5})
	c.Kill()
	testutil.MustGet(c, c.Start())(t)

	got := map[int32]byte{}
	for _, b := range testutil.MustGet(
		d.ListChangedBlocks(ctx,
			&ebs.ListChangedBlocksInput{FirstSnapshotId: first, SecondSnapshotId: second}))(t).ChangedBlocks {
		got[*b.BlockIndex] = d.fill(t, second, b.BlockIndex, b.SecondBlockToken)
	}
	if !maps.Equal(got, change) {
		t.Errorf("changed are %v, want %v", got, change)
	}
	testutil.MustGet(c.DeleteSnapshot(ctx, &ec2.DeleteSnapshotInput{SnapshotId: first}))(t)
	v := testutil.MustGet(c.CreateVolume(ctx,
		&ec2.CreateVolumeInput{SnapshotId: second, AvailabilityZone: new(c.Region + "a")}))(t).VolumeId
	c.awaitVolume(t, *v, "available")
	third := testutil.MustGet(c.CreateSnapshot(ctx, &ec2.CreateSnapshotInput{VolumeId: v}))(t).SnapshotId
	c.awaitSnapshot(t, *third)

	const secret = "secretsecretsecretsecret0"
	open := testutil.MustGet(d.StartSnapshot(ctx, &ebs.StartSnapshotInput{VolumeSize: aws.Int64(1)}))(t)
	testutil.MustGet(
		c.CLI("admin", "user", "create", "eve", "--access-key", "AKIAEVE0000000000", "--secret-key", secret))(t)
	testutil.MustGet(c.CreateUser(*open.OwnerId, "nobody", "AKIANOBODY0000000", secret))(t)
	eve, nobody := directOf(c.Server, "AKIAEVE0000000000", secret), directOf(c.Server, "AKIANOBODY0000000", secret)
	wrong := blockOf(open.SnapshotId, 0, 1)
	wrong.Checksum = checksum(nil)
	for want, all := range map[string][]error{
		"ValidationException": {
			errorOf(d.PutSnapshotBlock(ctx, wrong)),
			errorOf(d.PutSnapshotBlock(ctx, blockOf(open.SnapshotId, 2048, 1))),
			errorOf(d.PutSnapshotBlock(ctx, blockOf(second, 0, 1))),
			errorOf(d.CompleteSnapshot(ctx, &ebs.CompleteSnapshotInput{
				SnapshotId: open.SnapshotId, ChangedBlocksCount: aws.Int32(1),
			})),
			errorOf(d.CompleteSnapshot(ctx,
				&ebs.CompleteSnapshotInput{SnapshotId: open.SnapshotId, ChangedBlocksCount: aws.Int32(0),
					Checksum: checksum([]byte("x")), ChecksumAlgorithm: "SHA256",
					ChecksumAggregationMethod: "LINEAR"})),
			errorOf(d.StartSnapshot(ctx, &ebs.StartSnapshotInput{VolumeSize: aws.Int64(65537)})),
			errorOf(d.ListSnapshotBlocks(ctx, &ebs.ListSnapshotBlocksInput{SnapshotId: open.SnapshotId})),
			errorOf(d.ListSnapshotBlocks(ctx,
				&ebs.ListSnapshotBlocksInput{SnapshotId: second, NextToken: aws.String("AAAA")})),
			errorOf(d.ListChangedBlocks(ctx,
				&ebs.ListChangedBlocksInput{FirstSnapshotId: sealed, SecondSnapshotId: second})),
			errorOf(d.GetSnapshotBlock(ctx, &ebs.GetSnapshotBlockInput{
				SnapshotId: second, BlockIndex: aws.Int32(20), BlockToken: aws.String("AAAA"),
			})),
		},
		"ResourceNotFoundException": {
			errorOf(d.ListSnapshotBlocks(ctx, &ebs.ListSnapshotBlocksInput{SnapshotId: first})),
			errorOf(eve.ListSnapshotBlocks(ctx, &ebs.ListSnapshotBlocksInput{SnapshotId: second})),
			errorOf(
				eve.StartSnapshot(ctx, &ebs.StartSnapshotInput{VolumeSize: aws.Int64(1), ParentSnapshotId: second})),
			errorOf(eve.PutSnapshotBlock(ctx, blockOf(open.SnapshotId, 0, 1))),
		},
		"AccessDeniedException": {
			errorOf(nobody.ListSnapshotBlocks(ctx, &ebs.ListSnapshotBlocksInput{SnapshotId: second})),
			errorOf(nobody.StartSnapshot(ctx, &ebs.StartSnapshotInput{VolumeSize: aws.Int64(1)})),
		},
		"ConflictException": {errorOf(
			d.StartSnapshot(ctx, &ebs.StartSnapshotInput{VolumeSize: aws.Int64(2), ClientToken: aws.String("once")}))},
	} {
		for n, err := range all {
			if code(err) != want {
				t.Errorf("want %s from call %d, got %v", want, n, err)
			}
		}
	}

	place := t.TempDir()
	testutil.MustGet(c.CLI("backup", place, "--keys", "clear", "--rate", "0"))(t)
	c.Kill()
	testutil.MustGet(c, os.RemoveAll(c.Data[0]))(t)
	testutil.MustGet(c.CLI("restore", place))(t)
	testutil.MustGet(c, c.Start())(t)
	maps.Copy(want, change)
	delete(want, 0)
	if got := d.read(t, third); !maps.Equal(got, want) {
		t.Errorf("the snapshot of the volume has %v, want %v", got, want)
	}
	if got := d.read(t, sealed); !maps.Equal(got, map[int32]byte{5: 5}) {
		t.Errorf("the encrypted snapshot has %v", got)
	}
}

func TestBlocksCountAgainstTheQuotaOfBytesAlsoAfterAKill(t *testing.T) {
	c, ctx := start(t, "off", "--quota", "bytes=1MiB"), t.Context()
	d := directOf(c.Server, c.AccessKey, c.SecretKey)
	id := testutil.MustGet(d.StartSnapshot(ctx, &ebs.StartSnapshotInput{VolumeSize: aws.Int64(1)}))(t).SnapshotId
	for n := range int32(2) {
		testutil.MustGet(d.PutSnapshotBlock(ctx, blockOf(id, n, byte(1+n))))(t)
	}
	c.Kill()
	testutil.Must(t, c.Start())
	d = directOf(c.Server, c.AccessKey, c.SecretKey)
	if _, err := d.PutSnapshotBlock(ctx, blockOf(id, 2, 3)); code(err) != "ServiceQuotaExceededException" {
		t.Errorf("a block beyond the quota got %v, want ServiceQuotaExceededException", err)
	}
	var all []struct{ UsedBytes int64 }
	out := testutil.MustGet(c.CLI("admin", "quota", "list", "--all"))(t)
	if err := json.Unmarshal([]byte(out), &all); err != nil || len(all) != 1 || all[0].UsedBytes != 2*blockSize {
		t.Errorf("the quotas are %s (%v), want one account that uses two blocks", out, err)
	}
}

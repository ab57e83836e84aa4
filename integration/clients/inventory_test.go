//go:build long

package clients

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestDuckDBReadsAnInventoryThatEqualsTheListing(t *testing.T) {
	s, ctx, source := harness.Start(t, harness.Options{}), t.Context(), new("source")
	config := aws.Config{
		Region: s.Region, BaseEndpoint: &s.Endpoint,
		Credentials: credentials.NewStaticCredentialsProvider(s.AccessKey, s.SecretKey, ""),
	}
	c := s3.NewFromConfig(config)
	testutil.MustGet(c.CreateBucket(ctx,
		&s3.CreateBucketInput{Bucket: source, ObjectLockEnabledForBucket: new(true)}))(t)
	testutil.MustGet(c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: new("reports")}))(t)
	const allow = `{"Effect": "Allow", "Principal": {"Service": "s3.amazonaws.com"}, "Action": %q, "Resource": %q,
		"Condition": {"ArnLike": {"aws:SourceArn": "arn:aws:s3:::source"}}}`
	testutil.MustGet(c.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: new("reports"),
		Policy: new(fmt.Sprintf(`{"Statement": `+allow+"}", "s3:PutObject", "arn:aws:s3:::reports/*"))}))(t)
	key := strings.TrimSpace(harness.Run(t, harness.Command{Path: harness.Tool(t, "aws1"), Env: s.AWSEnv(),
		Args: []string{"kms", "create-key", "--query", "KeyMetadata.Arn", "--output", "text", "--policy", fmt.Sprintf(
			`{"Statement": [{"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "kms:*", "Resource": "*"}, `+allow+"]}",
			"kms:GenerateDataKey", "*")}}))

	var writers errgroup.Group
	writers.SetLimit(16)
	for i := range 2500 {
		writers.Go(func() (err error) {
			key := fmt.Sprintf("%d/a b+c,\"é%%", i%700)
			if i%11 == 0 {
				_, err = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: source, Key: &key})
			} else {
				_, err = c.PutObject(ctx, &s3.PutObjectInput{
					Bucket: source, Key: &key, Body: strings.NewReader(strings.Repeat("x", i%97)),
					StorageClass: []types.StorageClass{"STANDARD", "GLACIER"}[i%2], ObjectLockLegalHoldStatus: "ON",
					ChecksumAlgorithm: "CRC32",
				})
			}
			return err
		})
	}
	testutil.Must(t, writers.Wait())
	var want []string
	pages := s3.NewListObjectVersionsPaginator(c, &s3.ListObjectVersionsInput{Bucket: source})
	for pages.HasMorePages() {
		page := testutil.MustGet(pages.NextPage(ctx))(t)
		for _, v := range page.Versions {
			want = append(want, fmt.Sprintln(*v.Key, *v.VersionId, *v.IsLatest, false, v.LastModified.Unix(),
				*v.Owner.ID, *v.Size, strings.Trim(*v.ETag, `"`), v.StorageClass, v.ChecksumAlgorithm[0], "ON"))
		}
		for _, m := range page.DeleteMarkers {
			want = append(want, fmt.Sprintln(*m.Key, *m.VersionId, *m.IsLatest, true, m.LastModified.Unix(),
				*m.Owner.ID))
		}
	}
	slices.Sort(want)

	fields := slices.DeleteFunc(types.InventoryOptionalField("").Values(), func(f types.InventoryOptionalField) bool {
		return strings.Contains(string(f), "EventHold") || f == "IntelligentTieringReferenceDate"
	})
	for _, format := range []string{"CSV", "Parquet"} {
		testutil.MustGet(c.PutBucketInventoryConfiguration(ctx, &s3.PutBucketInventoryConfigurationInput{
			Bucket: source, Id: &format, InventoryConfiguration: &types.InventoryConfiguration{
				Id: &format, IsEnabled: new(true), IncludedObjectVersions: "All", OptionalFields: fields,
				Schedule: &types.InventorySchedule{Frequency: "Weekly"},
				Destination: &types.InventoryDestination{S3BucketDestination: &types.InventoryS3BucketDestination{
					Bucket: new("arn:aws:s3:::reports"), Format: types.InventoryFormat(format),
					Encryption: &types.InventoryEncryption{SSEKMS: &types.SSEKMS{KeyId: &key}},
				}},
			}}))(t)
	}
	s.Kill() // while the reports are being written
	testutil.Must(t, s.Start())
	var status []struct{ Manifest string }
	testutil.EventuallySucceeds(t, "both reports are complete", func() error {
		out, err := s.CLI("admin", "inventory", "source")
		if strings.Count(out, "manifest.json") != 2 {
			return fmt.Errorf("got %s, %w", out, err)
		}
		return json.Unmarshal([]byte(out), &status)
	})

	for i, query := range []string{
		`url_decode(replace(Key, '+', ' ')), VersionId, IsLatest, IsDeleteMarker,
			epoch_ms(LastModifiedDate::TIMESTAMP) // 1000, ObjectOwner, Size, ETag, StorageClass, ChecksumAlgorithm,
			ObjectLockLegalHoldStatus) line
			FROM read_csv(getvariable('files'), header = false, all_varchar = true, names = getvariable('names'))`,
		`key, version_id, is_latest, is_delete_marker, epoch_ms(last_modified_date) // 1000, object_owner, size, e_tag,
			storage_class, checksum_algorithm, object_lock_legal_hold_status) line
			FROM read_parquet(getvariable('files'))`,
	} {
		var rows []struct{ Line string }
		s.DuckDB(t, fmt.Sprintf(`CREATE TABLE manifest AS FROM read_json('%s');
			SET VARIABLE files = (SELECT ['s3://reports/' || f.key FOR f IN files] FROM manifest);
			SET VARIABLE names = (SELECT string_split(fileSchema, ', ') FROM manifest);
			SELECT concat_ws(' ', %s ORDER BY line`, status[i].Manifest, query), &rows)
		if len(rows) != len(want) {
			t.Fatalf("%s has %d rows, want %d", status[i].Manifest, len(rows), len(want))
		}
		for n, row := range rows {
			if row.Line+"\n" != want[n] {
				t.Fatalf("%s has the row %q, want %q", status[i].Manifest, row.Line, want[n])
			}
		}
	}
}

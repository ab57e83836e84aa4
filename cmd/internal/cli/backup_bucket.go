package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/queryclient"
	"github.com/aureole-cloud/aureole/cmd/internal/remote"
)

// The console's dialog in console/src/s3/backup-bucket.tsx sends the same documents.
const (
	backupLock = `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>` +
		`<Mode>%s</Mode><Days>%d</Days></DefaultRetention></Rule></ObjectLockConfiguration>`
	backupLifecycle = `<LifecycleConfiguration><Rule><ID>expire-deleted</ID><Status>Enabled</Status><Filter/>` +
		`<NoncurrentVersionExpiration><NoncurrentDays>%d</NoncurrentDays></NoncurrentVersionExpiration>` +
		`<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>` +
		`<AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation>` +
		`</AbortIncompleteMultipartUpload></Rule></LifecycleConfiguration>`
	// s3:DeleteObject only adds a delete marker. Tools need that for their lock files, and to prune.
	backupPolicy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:ListBucket",` +
		`"s3:ListBucketVersions","s3:ListBucketMultipartUploads","s3:GetBucketLocation","s3:GetBucketVersioning",` +
		`"s3:GetBucketObjectLockConfiguration","s3:GetObject","s3:GetObjectVersion","s3:GetObjectRetention",` +
		`"s3:PutObject","s3:DeleteObject","s3:AbortMultipartUpload","s3:ListMultipartUploadParts"],` +
		`"Resource":["arn:aws:s3:::%[1]s","arn:aws:s3:::%[1]s/*"]}]}`
)

// backupBucketName leaves room for "backup-" in the 64 characters of a user's name.
var backupBucketName = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{2,56}$`)

// backupBucket describes a bucket for the backups of other programs.
type backupBucket struct {
	name, mode string
	days       int
	quota      int64
}

func (p *program) backupBucket() *cobra.Command {
	c := &cobra.Command{
		Use:   "backup-bucket NAME",
		Short: "Create an Object Lock bucket for restic, pgBackRest and others, and print their settings",
		Long: `Create an Object Lock bucket for other applications' backups, and print their settings as shell
commands.

The user backup-NAME gets an access key for this bucket only. The key cannot delete object versions, so
anything that it deletes or overwrites can be restored for --days days. The secret is shown only once.`,
		Args: args(1, "NAME"),
	}
	addRemoteFlags(c)
	var b backupBucket
	c.Flags().IntVar(&b.days, "days", 30, "`number` of days that new versions are locked, and deleted ones are kept")
	c.Flags().StringVar(&b.mode, "mode", "GOVERNANCE",
		"Object Lock retention `mode`; not even the root user can bypass COMPLIANCE")
	size := c.Flags().String("quota", "0", "maximum total `size`, such as 500GiB; operators only; 0 for no limit")
	c.RunE = func(c *cobra.Command, a []string) (err error) {
		b.name, b.mode = a[0], strings.ToUpper(b.mode)
		switch b.quota, err = config.ParseSize(*size); {
		case err != nil:
			return fmt.Errorf("%w: --quota: %w", errUsage, err)
		case !backupBucketName.MatchString(b.name):
			return fmt.Errorf("%w: NAME must have 3 to 57 lowercase letters, digits, dots and hyphens", errUsage)
		case b.days < 1 || b.days > 36500:
			return fmt.Errorf("%w: --days must be 1 to 36500", errUsage)
		case b.mode != "GOVERNANCE" && b.mode != "COMPLIANCE":
			return fmt.Errorf("%w: --mode must be GOVERNANCE or COMPLIANCE", errUsage)
		}
		o, _ := namedEndpoint(c)
		o.Local = func() (remote.Local, error) { return p.localServer(c) }
		r, err := remote.New(c.Context(), o)
		if err != nil {
			return err
		}
		keys, err := b.create(c.Context(), r)
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(p.out, b.settings(strings.TrimSuffix(r.Endpoint(), "/"), r.Config().Region, keys))
		return err
	}
	return c
}

// create creates the bucket, its IAM user and an access key. The key comes last, so that no backup can be written
// before Object Lock is configured. After a failure, create removes what it has made.
func (b *backupBucket) create(ctx context.Context, r *remote.Client) (_ credentials, err error) {
	s3 := func(method, query, body string, header queryclient.Params) func() error {
		return func() error {
			c := queryclient.Client{Config: r.Config(), Service: "s3"}
			_, _, err := c.Fetch(ctx, method, "/"+b.name+query, header, []byte(body), 0)
			return err
		}
	}
	// last is the latest IAM response. After the final step, it holds the access key.
	var last *queryclient.Node
	iam := func(action, policy, document string) func() error {
		return func() (err error) {
			c := queryclient.Client{Config: r.Config(), Service: "iam", Version: "2010-05-08"}
			last, err = c.Call(ctx, action,
				queryclient.Params{"UserName": "backup-" + b.name, "PolicyName": policy, "PolicyDocument": document})
			return err
		}
	}
	setQuota := func() (err error) {
		if b.quota > 0 {
			_, err = endpointClient(r).SetQuota(ctx, adminapi.Quota{Bucket: b.name, MaxBytes: b.quota})
		}
		return err
	}
	// CreateBucket may succeed for a bucket that exists, whose old versions the lifecycle rule would then delete.
	if err := s3(http.MethodGet, "?location", "", nil)(); err == nil {
		return credentials{}, fmt.Errorf("the bucket %s exists; choose another name", b.name)
	} else if queryclient.Code(err) != "NoSuchBucket" {
		return credentials{}, fmt.Errorf("look for the bucket %s: %w", b.name, err)
	}
	locked := queryclient.Params{"x-amz-bucket-object-lock-enabled": "true"}
	steps := []struct{ do, undo func() error }{
		{iam("CreateUser", "", ""), iam("DeleteUser", "", "")},
		{s3(http.MethodPut, "", "", locked), s3(http.MethodDelete, "", "", nil)},
		{do: s3(http.MethodPut, "?object-lock", fmt.Sprintf(backupLock, b.mode, b.days), nil)},
		{do: s3(http.MethodPut, "?lifecycle", fmt.Sprintf(backupLifecycle, b.days), nil)},
		{do: setQuota},
		{iam("PutUserPolicy", "backup", fmt.Sprintf(backupPolicy, b.name)), iam("DeleteUserPolicy", "backup", "")},
		{do: iam("CreateAccessKey", "", "")},
	}
	for i, step := range steps {
		if err = step.do(); err == nil {
			continue
		}
		for _, done := range slices.Backward(steps[:i]) {
			if done.undo != nil {
				err = errors.Join(err, done.undo())
			}
		}
		return credentials{}, err
	}
	return credentials{last.Text("AccessKey/AccessKeyId"), last.Text("AccessKey/SecretAccessKey")}, nil
}

// settings returns shell lines for AWS's tools, restic, pgBackRest and rclone.
func (b *backupBucket) settings(endpoint, region string, keys credentials) string {
	const pg, rclone = "PGBACKREST_REPO1_", "RCLONE_CONFIG_BACKUP_"
	text := "unset AWS_SESSION_TOKEN\n"
	for _, v := range []variable{
		{"AWS_ACCESS_KEY_ID", keys.accessKey}, {"AWS_SECRET_ACCESS_KEY", keys.secretKey},
		{"AWS_ENDPOINT_URL", endpoint}, {"AWS_REGION", region}, {"AWS_DEFAULT_REGION", region},
		{"RESTIC_REPOSITORY", "s3:" + endpoint + "/" + b.name + "/restic"},
		{pg + "TYPE", "s3"}, {pg + "PATH", "/pgbackrest"}, {pg + "S3_URI_STYLE", "path"},
		{pg + "S3_ENDPOINT", endpoint}, {pg + "S3_REGION", region}, {pg + "S3_BUCKET", b.name},
		{pg + "S3_KEY", keys.accessKey}, {pg + "S3_KEY_SECRET", keys.secretKey},
		{rclone + "TYPE", "s3"}, {rclone + "PROVIDER", "Other"}, {rclone + "ENV_AUTH", "true"},
		{rclone + "ENDPOINT", endpoint}, {rclone + "REGION", region}, {rclone + "NO_CHECK_BUCKET", "true"},
	} {
		text += "export " + v.name + "=" + quote(v.value, `'\''`) + "\n"
	}
	return text
}

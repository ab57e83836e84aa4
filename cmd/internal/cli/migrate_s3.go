package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/minio"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3source"
)

func (p *program) migrateS3(f *migrateFlags) *cobra.Command {
	c := &cobra.Command{
		Use:   "s3 URL",
		Short: "Migrate buckets from any S3 endpoint, with all versions and settings",
		Long: `Copy buckets from any S3 endpoint, with all versions and settings.

Source credentials come from --source-profile, or else from the standard AWS configuration.`,
		Args: args(1, "URL"),
		RunE: func(c *cobra.Command, a []string) error {
			// The empty strings mean that this source has no access key variables of its own.
			cfg, err := s3client.LoadConfig(c.Context(), a[0], f.sourceProfile, f.sourceRegion, "", "")
			if err != nil {
				return fmt.Errorf("%w: %w", errUsage, err)
			}
			client := s3client.New(cfg)
			defer client.Close()
			o := migrate.Options{Source: strings.TrimSuffix(a[0], "/")}
			return p.migrateObjects(c, f, o, &s3source.Source{Client: client})
		},
	}
	f.addBucketFlags(c)
	f.addETagFlag(c)
	return c
}

func (f *migrateFlags) addETagFlag(c *cobra.Command) {
	c.Flags().BoolVar(&f.selection.OpaqueETags, "opaque-etags", false,
		"accept object data that does not match its ETag, for sources whose ETags are not MD5 hashes")
}

func (p *program) migrateMinIO(f *migrateFlags) *cobra.Command {
	var listedOnly bool
	c := &cobra.Command{
		Use:   "minio URL|DIRECTORY...",
		Short: "Migrate buckets, users and policies from MinIO",
		Long: `Copy buckets, users and policies from MinIO.

MinIO's root credentials come from --source-profile, or else from MINIO_ROOT_USER and
MINIO_ROOT_PASSWORD.

To read a stopped MinIO deployment, pass its drives as directories; /disk{1...4} works too. As many
drives may be missing as the parity allows. If they are encrypted, set MINIO_KMS_SECRET_KEY.`,
		RunE: func(c *cobra.Command, a []string) error {
			if len(a) > 0 && !strings.Contains(a[0], "://") {
				return p.migrateDrives(c, f, a)
			}
			if err := args(1, "URL|DIRECTORY...")(c, a); err != nil {
				return err
			}
			return p.migrateLiveMinIO(c, f, a[0], listedOnly)
		},
	}
	f.addBucketFlags(c)
	f.addETagFlag(c)
	f.addUserFlags(c)
	c.Flags().BoolVar(&listedOnly, "listed-only", false,
		"do not search a running MinIO for keys that it does not list, such as a/b beside a")
	return c
}

func (p *program) migrateLiveMinIO(c *cobra.Command, f *migrateFlags, url string, listedOnly bool) error {
	user := cmp.Or(p.getenv("MINIO_ROOT_USER"), p.getenv("MINIO_ACCESS_KEY"))
	password := cmp.Or(p.getenv("MINIO_ROOT_PASSWORD"), p.getenv("MINIO_SECRET_KEY"))
	cfg, err := s3client.LoadConfig(c.Context(), url, f.sourceProfile, f.sourceRegion, user, password)
	if errors.Is(err, s3client.ErrNoKeys) || f.sourceProfile == "" && user != "" && password == "" {
		return fmt.Errorf("%w: set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD, or specify a profile with those keys "+
			"with --source-profile", errUsage)
	} else if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	keys, err := cfg.Credentials.Retrieve(c.Context())
	if err != nil {
		return err
	}
	if keys.SessionToken != "" { // temporary keys must not become a user
		keys.AccessKeyID = ""
	}
	client := s3client.New(cfg)
	defer client.Close()
	source, err := minio.Connect(c.Context(), client, keys.AccessKeyID, keys.SecretAccessKey)
	if err != nil {
		return err
	}
	source.ListedOnly = listedOnly
	return p.migrateObjects(c, f, migrate.Options{Source: url, Identity: source.Deployment}, source)
}

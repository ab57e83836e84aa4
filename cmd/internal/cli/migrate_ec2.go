package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/ec2source"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
)

func (p *program) migrateEC2(f *migrateFlags) *cobra.Command {
	var source ec2source.Config
	var files string
	var keyFiles []string
	c := &cobra.Command{
		Use:   "ec2 URL",
		Short: "Migrate an account from Eucalyptus or any other EC2 endpoint",
		Long: `Copy an account's key pairs, VPCs, security groups, IAM resources, images, snapshots, volumes and
stopped instances.

Source credentials come from --source-profile, then from EC2_ACCESS_KEY and EC2_SECRET_KEY as set by a
eucarc file, then from the standard AWS configuration. Each copy records its original ID in the tag
aureole:source-id.`,
		Args: args(1, "URL"),
		RunE: func(c *cobra.Command, a []string) (err error) {
			source.EC2, err = s3client.LoadConfig(c.Context(), a[0], f.sourceProfile, f.sourceRegion,
				os.Getenv("EC2_ACCESS_KEY"), os.Getenv("EC2_SECRET_KEY"))
			if err == nil {
				source.BundleKeys, err = readBundleKeys(keyFiles)
			}
			if err == nil && files != "" {
				if source.Files, err = os.OpenRoot(files); err == nil {
					defer source.Files.Close()
				}
			}
			if err != nil {
				return fmt.Errorf("%w: %v", errUsage, err)
			}
			if a[0] == os.Getenv("EC2_URL") { // the loaded eucarc belongs to the source
				source.IAM = cmp.Or(source.IAM, os.Getenv("AWS_IAM_URL"), os.Getenv("EUARE_URL"))
				source.S3 = cmp.Or(source.S3, os.Getenv("S3_URL"))
				source.CloudFormation = cmp.Or(source.CloudFormation, os.Getenv("AWS_CLOUDFORMATION_URL"))
			}
			source.NoUsers = f.selection.NoUsers
			return p.runMigration(c, f, migrate.Options{Source: a[0]},
				func(ctx context.Context, run *migrate.Run, to *migrate.Target) error {
					return ec2source.Copy(ctx, run, source, to.AWS, to.Account)
				})
		},
	}
	f.addUserFlags(c)
	s := c.Flags()
	s.BoolVar(&source.AllowSnapshots, "allow-snapshots", false,
		"create temporary snapshots in the source to read its volumes")
	s.StringVar(&files, "files", "", "`directory` with ID.raw for volumes and snapshots, and NAME.pub for key pairs")
	s.StringVar(&source.Stacks, "stacks", "", "save the templates and parameters of stacks in this `directory`")
	s.StringArrayVar(&keyFiles, "bundle-key", nil, bundleKeyUsage)
	s.StringVar(&source.IAM, "iam-url", "", "source IAM `URL`, if it cannot be derived from the EC2 URL")
	s.StringVar(&source.S3, "s3-url", "", "source S3 `URL`, if it cannot be derived from the EC2 URL")
	s.StringVar(&source.EBS, "ebs-url", "", "source EBS direct API `URL`, if it cannot be derived from the EC2 URL")
	s.StringVar(&source.CloudFormation, "cloudformation-url", "",
		"source CloudFormation `URL`, if it cannot be derived from the EC2 URL")
	return c
}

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
		Short: "Copy an account of Eucalyptus, or of any other EC2 endpoint",
		Long: "Copy the key pairs, VPCs, security groups, IAM, images, snapshots, volumes and stopped instances of an account.\n\n" +
			"The keys are those of --source-profile, else EC2_ACCESS_KEY and EC2_SECRET_KEY as a eucarc sets them, else those\n" +
			"of AWS's tools. Each copy has its old id in the tag aureole:source-id.",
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
			if a[0] == os.Getenv("EC2_URL") { // the loaded eucarc is that of the source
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
	s.BoolVar(&source.AllowSnapshots, "allow-snapshots", false, "read volumes by temporary snapshots in the source")
	s.StringVar(&files, "files", "", "`directory` with ID.raw for volumes and snapshots, and NAME.pub for key pairs")
	s.StringVar(&source.Stacks, "stacks", "", "save the templates and parameters of stacks in this `directory`")
	s.StringArrayVar(&keyFiles, "bundle-key", nil, bundleKeyUsage)
	s.StringVar(&source.IAM, "iam-url", "", "`URL` of the source's IAM, if it does not follow from that of EC2")
	s.StringVar(&source.S3, "s3-url", "", "`URL` of the source's S3, likewise")
	s.StringVar(&source.EBS, "ebs-url", "", "`URL` of the source's EBS direct APIs, likewise")
	s.StringVar(&source.CloudFormation, "cloudformation-url", "", "`URL` of the source's CloudFormation, likewise")
	return c
}

package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/miniodrives"
)

// migrateDrives migrates a stopped MinIO deployment by reading its drives directly.
func (p *program) migrateDrives(c *cobra.Command, f *migrateFlags, patterns []string) error {
	if f.sourceProfile != "" || f.sourceRegion != "" {
		return fmt.Errorf("%w: --source-profile and --source-region cannot be used with drives", errUsage)
	}
	drives, err := config.ExpandDrives(patterns)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	source, err := miniodrives.Open(miniodrives.Config{
		Drives: drives, KMSKey: p.getenv("MINIO_KMS_SECRET_KEY"),
		RootUser:     cmp.Or(p.getenv("MINIO_ROOT_USER"), p.getenv("MINIO_ACCESS_KEY")),
		RootPassword: cmp.Or(p.getenv("MINIO_ROOT_PASSWORD"), p.getenv("MINIO_SECRET_KEY")),
	})
	if err != nil {
		return err
	}
	defer source.Close()
	return p.migrateObjects(c, f, migrate.Options{Source: strings.Join(patterns, " "), Identity: source.ID()}, source)
}

package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
)

func (p *program) serveLikeMinIO() *cobra.Command {
	c := &cobra.Command{
		Use:   "server DIRECTORY...",
		Short: "Run the server with MinIO's command line and variables",
		Long: `Run the server with MinIO's command line and variables, such as MINIO_ROOT_USER and MINIO_ROOT_PASSWORD.
Other settings come from the AUREOLE_* variables of "aureole serve". A directory with MinIO's data is refused and stays
unchanged. See ` + awshttp.MinIOPage + `.

  aureole server /data --console-address :9001`,
		Args: cobra.ArbitraryArgs,
	}
	var m config.MinIO
	c.Flags().StringVar(&m.Address, "address", "", "`host:port` of the endpoint; port 9000 on all addresses by default")
	c.Flags().StringVar(&m.ConsoleAddress, "console-address", "", "`host:port` of the web console")
	c.Flags().StringVarP(&m.CertsDir, "certs-dir", "S", "", "`directory` with public.crt and private.key")
	c.Flags().BoolVar(&m.Quiet, "quiet", false, "log only warnings and errors")
	c.Flags().BoolVar(&m.JSON, "json", false, "log as JSON")
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		return fmt.Errorf("%w: %w; %s lists the supported MinIO flags", errUsage, err, awshttp.MinIOPage)
	})
	c.RunE = func(c *cobra.Command, drives []string) error {
		m.Drives = drives
		environ, warnings, err := m.Translate(p.environ)
		if err != nil {
			return err
		}
		p.environ = environ
		cfg, err := config.Load(nil, environ) // no saved settings, so that unsetting a variable takes effect
		if err != nil {
			return err
		}
		for _, w := range warnings {
			newLogger(p.err, cfg).Warn(w)
		}
		return p.serveUntilSignal(c.Context(), cfg, config.Memory{})
	}
	return c
}

// minioProgram accepts the command "minio server", as the entry point of MinIO's image does.
func (p *program) minioProgram() *cobra.Command {
	c := &cobra.Command{Use: "minio", Hidden: true, Args: args(0, "")}
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	c.AddCommand(p.serveLikeMinIO())
	return c
}

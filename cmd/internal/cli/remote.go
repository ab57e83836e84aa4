package cli

import (
	"context"
	"fmt"
	"net"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// addRemoteFlags adds the flags that a command needs to find the server.
func addRemoteFlags(c *cobra.Command) { config.AddFlags(c.PersistentFlags(), "data") }

// dataDir returns the first data directory, which has the files that commands need, and the settings.
func (p *program) dataDir(c *cobra.Command) (string, config.Config, error) {
	cfg, _, err := config.LoadServed(c.Flags(), p.environToFindServer(c))
	if err != nil {
		return "", cfg, err
	}
	return datadir.Home(cfg.Data), cfg, nil
}

// client returns a client for the server of the data directory. It uses the socket in that directory.
func (p *program) client(c *cobra.Command) (*adminapi.Client, error) {
	dir, _, err := p.dataDir(c)
	if err != nil {
		return nil, err
	}
	// Connect first, so that the user gets the error about a missing server before an image is opened.
	conn, err := datadir.DialAdmin(c.Context(), dir)
	if err != nil {
		return nil, err
	}
	return adminapi.NewClient(func(ctx context.Context) (net.Conn,
		error) {
		return datadir.DialAdmin(ctx, dir)
	}), conn.Close()
}

// absolute returns an absolute path, because the server may have another working directory.
func absolute(path string) (string, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return "", fmt.Errorf("directory %s: %w", path, err)
	}
	return abs, nil
}

package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/remote"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// addDataFlag adds the flag by which a command finds the server of this machine.
func addDataFlag(c *cobra.Command) { config.AddFlags(c.PersistentFlags(), "data") }

// addRemoteFlags adds the flags by which a command finds a server on any machine.
func addRemoteFlags(c *cobra.Command) {
	addDataFlag(c)
	c.PersistentFlags().String("endpoint-url", "",
		"`URL` of a server to call with AWS credentials, instead of using the local admin socket")
	c.PersistentFlags().String("profile", "", "AWS profile `name` with an endpoint and credentials")
}

// namedEndpoint returns the flags of addRemoteFlags. ok is false if the command does not have them.
func namedEndpoint(c *cobra.Command) (o remote.Options, ok bool) {
	endpoint, profile := c.Flag("endpoint-url"), c.Flag("profile")
	if endpoint == nil || profile == nil {
		return o, false
	}
	return remote.Options{Endpoint: endpoint.Value.String(), Profile: profile.Value.String()}, true
}

// refuseEndpoint is the PreRunE of a command that works on the files of a data directory, but inherits the flags of
// addRemoteFlags.
func refuseEndpoint(c *cobra.Command, _ []string) error {
	if o, _ := namedEndpoint(c); o.Endpoint+o.Profile != "" {
		return fmt.Errorf("%w: %s works on a data directory of this machine, not through an endpoint", errUsage,
			c.CommandPath())
	}
	return nil
}

// dataDir returns a usable data directory, which holds the files that commands need, and the server's settings.
func (p *program) dataDir(c *cobra.Command) (string, config.Config, error) {
	cfg, _, err := config.LoadServed(c.Flags(), p.environToFindServer(c))
	if err != nil {
		return "", cfg, err
	}
	return datadir.Home(cfg.Data), cfg, nil
}

// localServer returns the endpoint and the root's keys of the data directory.
func (p *program) localServer(c *cobra.Command) (remote.Local, error) {
	dir, cfg, err := p.dataDir(c)
	if err != nil {
		return remote.Local{}, err
	}
	keys, err := readCredentials(datadir.CredentialsFile(dir))
	if errors.Is(err, datadir.ErrKeyCommand) {
		return remote.Local{}, fmt.Errorf("%w: %w", remote.ErrLocalKeys, err)
	} else if err != nil {
		return remote.Local{}, err
	}
	s, err := locate(dir, cfg)
	return remote.Local{
		Endpoint: s.Endpoint, Region: s.Region, CABundle: s.CABundle,
		AccessKey: keys.accessKey, SecretKey: keys.secretKey,
	}, err
}

// hasDataDir reports whether the user has named a data directory, or whether the default directory is one.
func (p *program) hasDataDir(c *cobra.Command) bool {
	if c.Flags().Changed("data") || p.getenv("AUREOLE_DATA") != "" || p.getenv("AUREOLE_CONFIG") != "" {
		return true
	}
	dir, _, err := p.dataDir(c)
	if err == nil {
		_, err = os.Stat(filepath.Join(dir, "aureole.json"))
	}
	return err == nil
}

// endpoint returns the endpoint that a command must call, or nil for the socket. A local data directory takes
// precedence over the AWS_* environment variables, because "aureole env" sets those, and only the socket serves all
// actions, even without a quorum.
func (p *program) endpoint(c *cobra.Command) (*remote.Client, error) {
	o, ok := namedEndpoint(c)
	named := o.Endpoint+o.Profile != ""
	if !ok || !named && p.hasDataDir(c) {
		return nil, nil
	}
	o.Local = func() (remote.Local, error) { return p.localServer(c) }
	r, err := remote.New(c.Context(), o)
	if !named && errors.Is(err, remote.ErrNoEndpoint) {
		return nil, nil // the socket's error says what is wrong with the directory
	}
	return r, err
}

func endpointClient(r *remote.Client) *adminapi.Client {
	return adminapi.NewEndpointClient(r.Endpoint(), r.Service(adminapi.SigningName))
}

// client returns a client for the server that a command is for.
func (p *program) client(c *cobra.Command) (*adminapi.Client, error) {
	switch r, err := p.endpoint(c); {
	case err != nil:
		return nil, err
	case r != nil:
		return endpointClient(r), nil
	}
	return p.socketClient(c)
}

// socketClient returns a client for the server of the data directory. It uses the socket in that directory.
func (p *program) socketClient(c *cobra.Command) (*adminapi.Client, error) {
	dir, _, err := p.dataDir(c)
	if err != nil {
		return nil, err
	}
	dial := func(ctx context.Context) (net.Conn, error) {
		if p.network.Virtual != nil {
			return p.network.DialContext(ctx, "unix", dir)
		}
		return datadir.DialAdmin(ctx, dir)
	}
	// Connect first, so that the user gets the error about a missing server before an image is opened.
	conn, err := dial(c.Context())
	if err != nil {
		return nil, err
	}
	return adminapi.NewClient(dial), conn.Close()
}

// absolute returns an absolute path, because the server may have another working directory.
func absolute(path string) (string, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return "", fmt.Errorf("directory %s: %w", path, err)
	}
	return abs, nil
}

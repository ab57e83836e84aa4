package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/knadh/koanf/parsers/yaml"
	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/swift"
)

func (p *program) migrateSwift(f *migrateFlags) *cobra.Command {
	c := &cobra.Command{
		Use:   "swift URL",
		Short: "Migrate containers from an OpenStack Swift account",
		Long: `Copy containers from an OpenStack Swift account, with their versions, expiration and public access
settings.

URL is the authentication URL. Credentials come from ST_USER and ST_KEY, from the OS_* variables of an
openrc file, or from the clouds.yaml entry that --source-profile names. If you have only OS_AUTH_TOKEN,
pass the account's storage URL.

  aureole migrate swift "$OS_AUTH_URL"`,
		Args: args(1, "URL"),
	}
	f.addBucketFlags(c)
	c.RunE = func(c *cobra.Command, given []string) error {
		u, err := url.Parse(given[0])
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
			return fmt.Errorf(
				"%w: the source must be a URL without credentials, such as https://keystone.example.com/v3", errUsage)
		}
		getenv, err := p.openStackCloud(cmp.Or(f.sourceProfile, p.getenv("OS_CLOUD")))
		if err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		source, err := swift.Open(c.Context(), given[0], func(name string) string {
			if name == "OS_REGION_NAME" && f.sourceRegion != "" {
				return f.sourceRegion
			}
			return getenv(name)
		})
		if errors.Is(err, swift.ErrNoCredentials) {
			return fmt.Errorf("%w: %w", errUsage, err)
		} else if err != nil {
			return err
		}
		// The Swift server supplies the account name, so qualify it with that server's host.
		o := migrate.Options{Source: source.Account(), Identity: u.Host + " " + source.Account()}
		return p.migrateObjects(c, f, o, source)
	}
	return c
}

// openStackCloud returns a lookup function for the OS_* settings of the named clouds.yaml entry, or for the environment
// if name is "".
func (p *program) openStackCloud(name string) (getenv func(string) string, err error) {
	if name == "" {
		return p.getenv, nil
	}
	for _, file := range []string{
		p.getenv("OS_CLIENT_CONFIG_FILE"), "clouds.yaml",
		filepath.Join(p.getenv("HOME"), ".config/openstack/clouds.yaml"), "/etc/openstack/clouds.yaml",
	} {
		data, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		all, err := yaml.Parser().Unmarshal(data)
		if err != nil { // the parser's message may quote a secret
			return nil, fmt.Errorf("%s is not valid YAML", file)
		}
		clouds, _ := all["clouds"].(map[string]any)
		cloud, _ := clouds[name].(map[string]any)
		auth, ok := cloud["auth"].(map[string]any)
		if !ok {
			return nil, fmt.Errorf("%s has no cloud %q with an auth section", file, name)
		}
		env := map[string]string{"OS_PASSWORD": p.getenv("OS_PASSWORD")} // downloaded files lack the password
		for _, section := range []map[string]any{cloud, auth} {
			for key, value := range section {
				env["OS_"+strings.ToUpper(key)] = fmt.Sprint(value)
			}
		}
		return func(name string) string { return env[name] }, nil
	}
	return nil, fmt.Errorf("no clouds.yaml has the cloud %q", name)
}

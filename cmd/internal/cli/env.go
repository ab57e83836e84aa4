package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/tlscert"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

func (p *program) env() *cobra.Command {
	c := &cobra.Command{
		Use:   "env",
		Short: "Print environment variables that point AWS tools at the server",
		Long: `Print environment variables that point AWS tools at the data directory's server, with the operator's
root credentials:

  eval "$(aureole env)"                  # sh, bash, zsh
  aureole env --shell fish | source      # fish
  aureole env --shell dotenv > .env      # NAME=value lines
  aureole env --terraform > provider.tf  # a provider block for Terraform and OpenTofu
  eval "$(aureole env --eucalyptus)"     # writes eucarc, aureole.ini and cloud-cert.pem for euca2ools

Tools released since 2023 read the endpoint from AWS_ENDPOINT_URL. The AWS CLI before 1.29 and 2.13
ignores that variable (Debian 12 has 2.9), so the shell output also defines a function "aws" that passes
--endpoint-url.`,
		Args: args(0, ""),
	}
	config.AddFlags(c.Flags(), "data", "listen", "region", "tls-self-signed", "tls-cert", "tls-key", "tls-acme")
	shell := c.Flags().String("shell", "sh", "output `format`: sh, fish or dotenv")
	terraform := c.Flags().Bool("terraform", false, "print a block that configures Terraform's AWS provider instead")
	eucalyptus := c.Flags().Bool("eucalyptus", false,
		"write the files for euca2ools, and print the line that loads them")
	out := c.Flags().String("dir", ".", "`directory` for the files of --eucalyptus")
	c.MarkFlagsMutuallyExclusive("eucalyptus", "terraform")
	c.MarkFlagsMutuallyExclusive("eucalyptus", "shell")
	c.RunE = func(c *cobra.Command, _ []string) error {
		dir, cfg, err := p.dataDir(c)
		if err != nil {
			return err
		}
		keys, err := readCredentials(datadir.CredentialsFile(dir))
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s holds no credentials; start a server on it first, or specify its directory with "+
				"--data (a compute-only node has none)",
				dir)
		}
		if err != nil {
			return err
		}
		s, err := locate(dir, cfg)
		if err != nil {
			return err
		}
		if *eucalyptus {
			return p.writeEucalyptus(c.Context(), *out, keys, s)
		}
		if *terraform {
			return writeProvider(p.out, keys, s)
		}
		return writeEnv(p.out, *shell, keys, s)
	}
	return c
}

// locate returns the addresses of the server for a data directory. If the server runs, they come from its server.json,
// otherwise from the settings.
func locate(dir string, cfg config.Config) (datadir.Server, error) {
	s, err := datadir.ReadServer(dir)
	if err == nil || !errors.Is(err, fs.ErrNotExist) {
		return s, err
	}
	scheme := "http"
	if cfg.TLS() {
		scheme = "https"
	}
	s = datadir.Server{Endpoint: scheme + "://" + dialable(cfg.Listen), Region: cfg.Region}
	if _, port, err := net.SplitHostPort(cfg.Listen); err == nil && len(cfg.TLSACME) > 0 {
		s.Endpoint = "https://" + net.JoinHostPort(cfg.TLSACME[0], port)
	}
	ca := tlscert.CAFile(datadir.TLSDir(dir))
	if cfg.TLSSelfSigned {
		if _, err := os.Stat(ca); err == nil {
			s.CABundle = ca
		}
	}
	return s, nil
}

// dialable converts the address of a listener to one that a client can connect to.
func dialable(listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return listen
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

type credentials struct{ accessKey, secretKey string }

// readCredentials reads the default profile of the credentials file of a data directory.
func readCredentials(name string) (credentials, error) {
	secrets, err := datadir.OpenSecrets(filepath.Dir(name))
	if err != nil {
		return credentials{}, err
	}
	text, err := secrets.Read(name)
	if err != nil {
		return credentials{}, err
	}
	var c credentials
	section := ""
	lines := bufio.NewScanner(bytes.NewReader(text))
	for lines.Scan() {
		line := strings.TrimSpace(lines.Text())
		if strings.HasPrefix(line, "[") {
			section = strings.Trim(line, "[] ")
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok || section != "default" {
			continue
		}
		switch strings.TrimSpace(key) {
		case "aws_access_key_id":
			c.accessKey = strings.TrimSpace(value)
		case "aws_secret_access_key":
			c.secretKey = strings.TrimSpace(value)
		}
	}
	if err := lines.Err(); err != nil {
		return c, fmt.Errorf("%s: %w", name, err)
	}
	if c.accessKey == "" || c.secretKey == "" {
		return c, fmt.Errorf("%s has no keys in its default profile", name)
	}
	return c, nil
}

// variable is an environment variable.
type variable struct{ name, value string }

// variables returns the variables that point AWS tools at a server.
func variables(keys credentials, s datadir.Server) ([]variable, error) {
	vars := []variable{
		{"AWS_ACCESS_KEY_ID", keys.accessKey},
		{"AWS_SECRET_ACCESS_KEY", keys.secretKey},
		{"AWS_REGION", s.Region},
		{"AWS_DEFAULT_REGION", s.Region},
		{"AWS_ENDPOINT_URL", s.Endpoint},
	}
	if s.CABundle == "" {
		return vars, nil
	}
	ca, err := filepath.Abs(s.CABundle)
	return append(vars, variable{"AWS_CA_BUNDLE", ca}), err
}

// conflicting returns the names of variables whose old values AWS tools would combine with the new settings.
func conflicting() []string {
	return strings.Fields("AWS_SESSION_TOKEN AWS_SECURITY_TOKEN AWS_CA_BUNDLE AWS_IGNORE_CONFIGURED_ENDPOINT_URLS " +
		"AWS_ENDPOINT_URL_S3 AWS_ENDPOINT_URL_EC2 AWS_ENDPOINT_URL_STS AWS_ENDPOINT_URL_IAM")
}

// writeEnv prints shell commands that set the environment for AWS tools.
func writeEnv(w io.Writer, shell string, keys credentials, s datadir.Server) error {
	vars, err := variables(keys, s)
	if err != nil {
		return err
	}
	return writeVariables(w, shell, vars)
}

func writeVariables(w io.Writer, shell string, vars []variable) error {
	var b strings.Builder
	switch shell {
	case "sh":
		b.WriteString("unset " + strings.Join(conflicting(), " ") + "\n")
		for _, v := range vars {
			fmt.Fprintf(&b, "export %s=%s\n", v.name, quote(v.value, `'\''`))
		}
		b.WriteString(`aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL" "$@"; }` + "\n")
	case "fish":
		b.WriteString("set -e " + strings.Join(conflicting(), "; set -e ") + "\n")
		for _, v := range vars {
			fmt.Fprintf(&b, "set -gx %s %s\n", v.name, quote(strings.ReplaceAll(v.value, `\`, `\\`), `\'`))
		}
		b.WriteString("function aws; command aws --endpoint-url $AWS_ENDPOINT_URL $argv; end\n")
	case "dotenv":
		for _, v := range vars {
			fmt.Fprintf(&b, "%s=%s\n", v.name, v.value)
		}
	default:
		return fmt.Errorf("%w: --shell %q is not one of sh, fish, dotenv", errUsage, shell)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// quote returns s in single quotes. Quotes in s are replaced with escaped.
func quote(s, escaped string) string { return "'" + strings.ReplaceAll(s, "'", escaped) + "'" }

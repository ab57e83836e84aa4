package config

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

// validateConsole checks the settings of the web console, and normalizes its URLs to browser origins.
func (c *Config) validateConsole() error {
	if c.ConsoleListen != "auto" && c.ConsoleListen != "off" {
		if err := checkAddress("console-listen", c.ConsoleListen); err != nil {
			return err
		}
	}
	if err := errors.Join(normalizeOrigin("console-url", &c.ConsoleURL),
		normalizeOrigin("console-endpoint", &c.ConsoleEndpoint)); err != nil {
		return err
	}
	if c.ConsoleURL != "" && c.ConsoleURL == c.ConsoleEndpoint {
		return errors.New("console-url: the console needs a different host or port from console-endpoint, or a page " +
			"in a bucket could read the signed-in user's credentials")
	}
	if c.ConsoleDir != "" {
		if _, err := os.Stat(filepath.Join(c.ConsoleDir, "index.html")); err != nil {
			return fmt.Errorf("console-dir: no console build found: %w", err)
		}
	}
	return nil
}

func normalizeOrigin(name string, origin *string) error {
	if *origin == "" {
		return nil
	}
	text := strings.ToLower(strings.TrimSuffix(*origin, "/"))
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
		text != u.Scheme+"://"+u.Host || strings.ContainsAny(u.Host, `;,'"*`) {
		return fmt.Errorf("%s: %q is not a URL without a path, such as https://cloud.example.com", name, *origin)
	}
	// Browsers omit the default port from an origin.
	*origin = strings.TrimSuffix(text, map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
	return nil
}

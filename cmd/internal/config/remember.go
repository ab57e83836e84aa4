package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/aureole-cloud/aureole/storage/datadir"
)

// endpointSettings returns the settings that describe the endpoint. They are persisted with its address, so that a
// restart never exposes the endpoint without its security settings. If the address is set explicitly, none is restored.
func endpointSettings() []string {
	return strings.Fields("listen website-listen domain website-domain tls-cert tls-key tls-self-signed tls-name " +
		"sigv4-only sse-c-tls-only strict-region trusted-proxy remote-admin remote-join-tokens delegate-accounts " +
		"console-listen console-url console-endpoint tls-acme tls-acme-directory tls-acme-email trust-plain-http")
}

// rememberedSettings returns the settings that are saved in the data directory and reused at the next start. None is a
// secret.
func rememberedSettings() []string {
	return append(endpointSettings(), strings.Fields("admin-listen require-mfa region zones hypervisor libvirt-socket "+
		"store-dir instance-dir host-prefix public-addresses ipv6-addresses public-routed guest-reach "+
		"region-listen")...)
}

// Memory holds the settings restored from the server's previous start, and those to save for the next.
type Memory struct {
	Recalled []string        // the settings that were taken from the data directory, as flags
	Next     *datadir.Served // nil if there is nothing to remember
}

// LoadServed is like Load, but unspecified rememberedSettings default to their values from the previous start. This is
// disabled if there is a configuration file, because removing a line from the file must remove its effect.
func LoadServed(fs *pflag.FlagSet, environ []string) (Config, Memory, error) {
	var m Memory
	c, err := load(fs, environ, Default(), &m)
	if err != nil {
		return Config{}, Memory{}, fmt.Errorf("%w: %w", ErrInvalid, m.Explain(err))
	}
	return c, m, nil
}

// Explain adds the recalled settings to a startup error, because the user does not see them on the command line.
func (m *Memory) Explain(err error) error {
	if err == nil || len(m.Recalled) == 0 {
		return err
	}
	return fmt.Errorf("%w (remembered from the last start: %s; --remember=false forgets that)", err,
		strings.Join(m.Recalled, " "))
}

// recall adds the remembered settings to c, and validates c. origin has the names of the settings that were given.
func (m *Memory) recall(c *Config, origin map[string]string) error {
	if err := c.validateData(); err != nil {
		return err
	}
	var last map[string][]string
	// Ignore the saved settings of a directory that was copied or moved. An unreadable manifest is reported later, when
	// the directory is opened.
	if d, err := datadir.ReadManifest(datadir.Home(c.Data)); err == nil && d.Served != nil &&
		slices.ContainsFunc(c.Data, func(p string) bool { return p == d.Served.Path || slices.Contains(d.Disks, p) }) {
		last = d.Served.Settings
	}
	givesTLS := origin["tls-cert"]+origin["tls-key"]+origin["tls-self-signed"]+origin["tls-acme"] != ""
	for _, s := range Settings() {
		values := last[s.Name]
		// An explicit setting wins. An explicit address also discards all saved endpoint settings, and an explicit
		// certificate all saved TLS settings.
		switch {
		case len(values) == 0, origin[s.Name] != "", !slices.Contains(rememberedSettings(), s.Name),
			origin["listen"] != "" && slices.Contains(endpointSettings(), s.Name),
			givesTLS && strings.HasPrefix(s.Name, "tls-"):
			continue
		}
		var value any = values[0]
		if _, isList := s.field(c).(*[]string); isList {
			value = values
		}
		for _, v := range values {
			m.Recalled = append(m.Recalled, "--"+s.Name+"="+v)
		}
		if err := assign(s.field(c), value); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	if err := c.Validate(); err != nil {
		return err
	}
	return m.keep(*c)
}

// keep sets Next to the settings that are remembered and differ from their defaults.
func (m *Memory) keep(c Config) (err error) {
	for _, file := range []*string{&c.TLSCert, &c.TLSKey, &c.LibvirtSocket} {
		if *file == "" {
			continue
		}
		if *file, err = filepath.Abs(*file); err != nil { // the next start may have another working directory
			return err
		}
	}
	def, settings := Default(), map[string][]string{}
	for _, s := range Settings() {
		values := valuesOf(s.field(&c))
		if slices.Contains(rememberedSettings(), s.Name) && !slices.Equal(values, valuesOf(s.field(&def))) {
			settings[s.Name] = values
		}
	}
	if len(settings) > 0 {
		m.Next = &datadir.Served{Path: c.Data[0], Settings: settings}
	}
	return nil
}

func valuesOf(field any) []string {
	switch p := field.(type) {
	case *[]string:
		return *p
	case *bool:
		return []string{fmt.Sprint(*p)}
	}
	return []string{show(field)}
}

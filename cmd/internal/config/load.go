package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/knadh/koanf/parsers/yaml"
	"github.com/knadh/koanf/providers/confmap"
	"github.com/knadh/koanf/providers/rawbytes"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// ErrInvalid is wrapped by all errors of Load.
var ErrInvalid = errors.New("invalid configuration")

// Load returns the settings. They come from the flags of fs that were set, then from environ ("NAME=value"), then from
// the YAML file that --config or AUREOLE_CONFIG names, and then from the defaults.
func Load(fs *pflag.FlagSet, environ []string) (Config, error) {
	c, err := load(fs, environ, Default(), nil)
	if err != nil {
		return Config{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return c, nil
}

// LoadEphemeral is like Load for a server that keeps all its files in the temporary directory dir, whatever the
// environment and the file say. By default that server takes free ports, simulates instances and logs only problems.
func LoadEphemeral(fs *pflag.FlagSet, environ []string, dir string) (Config, error) {
	c, err := load(fs, environ, ephemeralDefaults(), nil)
	switch {
	case err != nil:
	case fs.Changed("data") || fs.Changed("instance-dir"):
		err = errors.New("an ephemeral server takes neither --data nor --instance-dir; TMPDIR sets its location")
	case c.Hypervisor == "libvirt" && !platform.Linux:
		err = errors.New("real guests need Linux; remove the hypervisor setting to simulate them")
	case c.Join != "":
		err = errors.New("an ephemeral server cannot join a cluster; remove the join setting")
	default:
		c.Data, c.InstanceDir = []string{filepath.Join(dir, "data")}, ""
		err = c.Validate()
	}
	if err != nil {
		return Config{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return c, nil
}

func ephemeralDefaults() Config {
	defaults := Default()
	defaults.Listen, defaults.AdminListen = "127.0.0.1:0", "127.0.0.1:0"
	defaults.Hypervisor, defaults.LogLevel = "test", "warn"
	return defaults
}

// load applies the flags, environment and config file on top of c. If m is not nil, it also applies the settings saved
// at the last start.
func load(fs *pflag.FlagSet, environ []string, c Config, m *Memory) (Config, error) {
	if err := checkEnv(environ); err != nil {
		return Config{}, err
	}
	env := envMap(environ)
	merged := koanf.New("\x00") // names have no levels, so use a delimiter that none contains
	// origin maps each setting that was given to its source: a file, a variable or a flag.
	origin := map[string]string{}
	// Later sources replace earlier ones, so begin with the lowest precedence.
	if name := configFile(fs, env); name != "" {
		k, err := readFile(name)
		if err != nil {
			return Config{}, err
		}
		for key := range k.Raw() {
			origin[key] = name
		}
		if err := merged.Merge(k); err != nil {
			return Config{}, fmt.Errorf("%s: %w", name, err)
		}
	}
	fromEnv, fromFlags := map[string]any{}, map[string]any{}
	for _, s := range Settings() {
		if v := env[s.Env()]; v != "" {
			fromEnv[s.Name], origin[s.Name] = v, s.Env()
		}
		if fs == nil || !fs.Changed(s.Name) {
			continue
		}
		origin[s.Name] = "--" + s.Name
		value := fs.Lookup(s.Name).Value
		if list, ok := value.(pflag.SliceValue); ok {
			fromFlags[s.Name] = list.GetSlice()
		} else {
			fromFlags[s.Name] = value.String()
		}
	}
	for _, layer := range []map[string]any{fromEnv, fromFlags} {
		if err := merged.Load(confmap.Provider(layer, ""), nil); err != nil {
			return Config{}, err
		}
	}
	for _, s := range Settings() {
		v := merged.Get(s.Name)
		if v == nil {
			continue
		}
		if err := assign(s.field(&c), v); err != nil {
			return Config{}, fmt.Errorf("%s: %w (from %s)", s.Name, err, origin[s.Name])
		}
	}
	c.HypervisorGiven, c.ScrubIntervalGiven = origin["hypervisor"] != "", origin["scrub-interval"] != ""
	if c.IndexStore != "" && origin["inline-limit"] == "" {
		c.InlineLimit = externalInlineLimit
	}
	if m != nil && c.Remember && configFile(fs, env) == "" {
		err := m.recall(&c, origin)
		return c, err
	}
	return c, c.Validate()
}

// UnknownEnv returns the AUREOLE_* variables that are not settings. They are probably typing errors, but other programs
// may use such variables, too. So only those that nearly match a setting are an error of Load.
func UnknownEnv(environ []string) []string {
	known := map[string]bool{"AUREOLE_CONFIG": true, "AUREOLE_BACKUP_PASSPHRASE": true}
	for _, s := range Settings() {
		known[s.Env()] = true
	}
	var unknown []string
	for name := range envMap(environ) {
		if strings.HasPrefix(name, "AUREOLE_") && !known[name] {
			unknown = append(unknown, name)
		}
	}
	return unknown
}

func configFile(fs *pflag.FlagSet, env map[string]string) string {
	if fs != nil {
		if f := fs.Lookup("config"); f != nil && f.Changed {
			return f.Value.String()
		}
	}
	return env["AUREOLE_CONFIG"]
}

// readFile parses the YAML file. It refuses unknown keys.
func readFile(name string) (*koanf.Koanf, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	k := koanf.New("\x00")
	if err := k.Load(rawbytes.Provider(data), yaml.Parser()); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	known := make([]string, 0, 32)
	for _, s := range Settings() {
		known = append(known, s.Name)
	}
	for key := range k.Raw() {
		if oneOf(key, known) {
			continue
		}
		if near := Suggest(key, known); near != "" {
			return nil, fmt.Errorf("%s: unknown setting %q; did you mean %q?", name, key, near)
		}
		return nil, fmt.Errorf("%s: unknown setting %q; \"aureole serve --help-all\" lists the settings", name, key)
	}
	return k, nil
}

func envMap(environ []string) map[string]string {
	m := make(map[string]string, len(environ))
	for _, kv := range environ {
		if name, value, ok := strings.Cut(kv, "="); ok {
			m[name] = value
		}
	}
	return m
}

// assign parses v, which is a string or a value from YAML, and stores it in the field that p points to.
func assign(p, v any) error {
	if l, ok := p.(*[]string); ok {
		return assignList(l, v)
	}
	switch v.(type) {
	case []any, []string, map[string]any:
		return errors.New("takes one value, not several")
	}
	s := fmt.Sprint(v)
	switch p := p.(type) {
	case *string:
		*p = s
	case *bool:
		b, err := strconv.ParseBool(s)
		if err != nil {
			return fmt.Errorf("%q is not true or false", s)
		}
		*p = b
	case *int:
		n, err := strconv.Atoi(s)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", s)
		}
		*p = n
	case *float64:
		n, err := strconv.ParseFloat(s, 64)
		if err != nil {
			return fmt.Errorf("%q is not a number", s)
		}
		*p = n
	case *time.Duration:
		d, err := time.ParseDuration(s)
		if err != nil {
			return fmt.Errorf("%q is not a duration such as 30s or 5m", s)
		}
		*p = d
	case *memoryLimit:
		if s == "auto" {
			*p = AutoMemoryLimit
			return nil
		}
		n, err := parseSize(s)
		if err != nil {
			return err
		}
		*p = memoryLimit(n)
	case *size:
		n, err := parseSize(s)
		if err != nil {
			return err
		}
		*p = size(n)
	default:
		return fmt.Errorf("no parser for %T", p)
	}
	return nil
}

// assignList parses a YAML list, the values of a repeated flag, or a comma-separated string.
func assignList(p *[]string, v any) error {
	var list []string
	switch v := v.(type) {
	case []string:
		list = append(list, v...)
	case []any:
		for _, e := range v {
			switch e.(type) {
			case []any, map[string]any:
				return errors.New("takes a list of plain values")
			}
			list = append(list, fmt.Sprint(e))
		}
	case map[string]any:
		return errors.New("takes a list of plain values")
	default:
		for e := range strings.SplitSeq(fmt.Sprint(v), ",") {
			list = append(list, strings.TrimSpace(e))
		}
	}
	*p = list
	return nil
}

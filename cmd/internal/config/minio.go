package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// maxDrives limits what ExpandDrives returns.
const maxDrives = 1024

// MinIO holds the command line of "minio server". Empty fields were not given.
type MinIO struct {
	Drives                  []string
	Address, ConsoleAddress string
	CertsDir                string
	Quiet, JSON             bool
}

// Translate returns environ ("NAME=value") with the AUREOLE_* variables that mean the same as the command line and the
// MINIO_* variables. Those replace the variables of environ, which the container image always sets. MINIO_* variables
// that took effect are removed. Errors wrap ErrInvalid.
func (m MinIO) Translate(environ []string) (translated, warnings []string, err error) {
	env := minioEnv(envMap(environ))
	if err := errors.Join(env.readEnvFile(), env.setData(m.Drives), env.setTLS(m.CertsDir),
		env.setSecret("root-access-key-id", "MINIO_ROOT_USER", "MINIO_ACCESS_KEY"),
		env.setSecret("root-secret-access-key", "MINIO_ROOT_PASSWORD", "MINIO_SECRET_KEY"),
	); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	env.set("listen", cmp.Or(m.Address, env.take("MINIO_ADDRESS"), env.get("listen"), ":9000"))
	env.set("console-listen", cmp.Or(m.ConsoleAddress, env.take("MINIO_CONSOLE_ADDRESS")))
	env.set("region", env.take("MINIO_SITE_REGION", "MINIO_REGION", "MINIO_REGION_NAME"))
	env.set("domain", env.take("MINIO_DOMAIN"))
	env.set("console-url", env.take("MINIO_BROWSER_REDIRECT_URL"))
	env.set("console-endpoint", env.take("MINIO_SERVER_URL"))
	if oneOf(strings.ToLower(env.take("MINIO_BROWSER")), []string{"off", "false", "0"}) {
		env.set("console-listen", "off")
	}
	if oneOf(strings.ToLower(env.take("MINIO_KMS_AUTO_ENCRYPTION")), []string{"on", "true", "1"}) {
		env.set("default-encryption", EncryptionS3)
	}
	if m.Quiet {
		env.set("log-level", "warn")
	}
	if m.JSON {
		env.set("log-format", "json")
	}
	// MinIO's console commonly uses the port on which Aureole serves metrics by default.
	if p := port(cmp.Or(env.get("admin-listen"), Default().AdminListen)); p != "" && p != "0" &&
		(p == port(env.get("console-listen")) || p == port(env.get("listen"))) {
		env.set("admin-listen", "off")
		warnings = append(warnings, "metrics are off, because port "+p+" is in use; set AUREOLE_ADMIN_LISTEN to "+
			"use another")
	}
	if env.get("root-access-key-id") == "" {
		warnings = append(warnings, "there is no default user minioadmin; set MINIO_ROOT_USER and "+
			"MINIO_ROOT_PASSWORD, or take the generated keys from \"aureole env\"")
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		translated = append(translated, name+"="+env[name])
	}
	return translated, warnings, nil
}

func port(address string) string {
	_, p, _ := net.SplitHostPort(address)
	return p
}

// minioEnv is an environment in the middle of its translation.
type minioEnv map[string]string

func (e minioEnv) get(setting string) string { return e[envName(setting)] }

func (e minioEnv) set(setting, value string) {
	if value != "" {
		e[envName(setting)] = value
	}
}

// take removes the variables and returns the first value.
func (e minioEnv) take(names ...string) (value string) {
	for _, name := range names {
		value = cmp.Or(value, e[name])
		delete(e, name)
	}
	return value
}

func (e minioEnv) readEnvFile() error {
	name := e.take("MINIO_CONFIG_ENV_FILE")
	if name == "" {
		return nil
	}
	text, err := readShort(name)
	if err != nil {
		return fmt.Errorf("MINIO_CONFIG_ENV_FILE: %w", err)
	}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
		if n := len(value); n > 1 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
			value = value[1 : n-1]
		}
		if strings.HasPrefix(name, "MINIO_") {
			e[name] = value
		}
	}
	return nil
}

func (e minioEnv) setData(drives []string) error {
	if volumes := e.take("MINIO_VOLUMES"); volumes != "" { // wins over the arguments, as in MinIO
		drives = strings.Fields(volumes)
	}
	switch all := strings.Join(drives, " "); {
	case all == "":
		return errors.New("name a data directory, as in: server /data")
	case strings.Contains(all, "://"):
		return errors.New(
			"drives on other hosts are not supported; nodes join with a token, see docs/how-to/cluster.md")
	case strings.Contains(all, ","):
		return errors.New("the name of a data directory cannot have a comma")
	}
	dirs, err := ExpandDrives(drives)
	e.set("data", strings.Join(dirs, ","))
	return err
}

// setSecret takes a setting from the first variable that is set, or from the file that NAME_FILE names.
func (e minioEnv) setSecret(setting string, names ...string) error {
	// Go backward, so that earlier names overwrite later ones.
	for _, name := range slices.Backward(names) {
		e.set(setting, e.take(name))
		file := e.take(name + "_FILE")
		if file == "" {
			continue
		}
		if _, err := os.Stat(file); err != nil && !filepath.IsAbs(file) {
			// Docker mounts secrets here.
			file = filepath.Join("/run/secrets", file)
		}
		text, err := readShort(file)
		if err != nil {
			return fmt.Errorf("%s_FILE: %w", name, err)
		}
		e.set(setting, strings.TrimSpace(text))
	}
	return nil
}

// setTLS sets the certificate and key from dir. If dir is empty it searches MinIO's default directories, so that an
// endpoint does not silently lose TLS.
func (e minioEnv) setTLS(dir string) error {
	dirs := []string{dir}
	if dir == "" {
		dirs = []string{filepath.Join(e["HOME"], ".minio/certs"), "/root/.minio/certs"}
	}
	for _, d := range dirs {
		cert := filepath.Join(d, "public.crt")
		if _, err := os.Stat(cert); err == nil {
			e.set("tls-cert", cert)
			e.set("tls-key", filepath.Join(d, "private.key"))
			break
		} else if dir != "" && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("--certs-dir: %w", err)
		}
	}
	return nil
}

func readShort(name string) (string, error) {
	const limit = 64 << 10
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, limit+1))
	if len(text) > limit {
		return "", fmt.Errorf("%s is larger than 64 KiB", name)
	}
	return string(text), err
}

// ExpandDrives expands MinIO's notation for ranges: /disk{1...3} is /disk1, /disk2 and /disk3, and {01...12} keeps the
// leading zeros. An empty or malformed range is an error, and so are more than 1024 results.
func ExpandDrives(patterns []string) ([]string, error) {
	withRange := regexp.MustCompile(`^(.*?)\{(\d{1,6})\.\.\.(\d{1,6})\}(.*)$`)
	dirs := slices.Clone(patterns)
	for i := 0; i < len(dirs); {
		m := withRange.FindStringSubmatch(dirs[i])
		if m == nil {
			if strings.Contains(dirs[i], "{") && strings.Contains(dirs[i], "..") {
				return nil, fmt.Errorf("%s: a range is written with numbers and three dots, as {1...4}", dirs[i])
			}
			i++
			continue
		}
		first, _ := strconv.Atoi(m[2])
		last, _ := strconv.Atoi(m[3])
		if last < first || len(dirs)+last-first > maxDrives {
			return nil, fmt.Errorf("%s: want 1 to %d directories", dirs[i], maxDrives)
		}
		var expanded []string
		for n := first; n <= last; n++ {
			expanded = append(expanded, fmt.Sprintf("%s%0*d%s", m[1], len(m[2]), n, m[4]))
		}
		// Do not advance i: the results may contain further ranges.
		dirs = slices.Replace(dirs, i, i+1, expanded...)
	}
	return dirs, nil
}

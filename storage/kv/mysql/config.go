package mysql

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// DefaultShards counts 256 index shards and the control shard.
	DefaultShards = 257
	// MaxShards keeps a query that returns one row per shard below Vitess's limit of 10,000 rows.
	MaxShards = 4097
	// MaxKeyLen is the maximum length of a key in bytes: InnoDB's 3,072, minus the shard number and the row class byte.
	MaxKeyLen = 3069

	defaultTimeout     = 10 * time.Second
	defaultConnections = 32
	defaultKeptEvents  = 1 << 22
	maxConnections     = 1024
)

// Config holds the settings of a store.
type Config struct {
	// URL is mysql://USER@HOST[:PORT]/DATABASE[?PARAMETERS]. A valid URL has no password, so it may be logged.
	//
	//	password-file=FILE  the password; read for each new connection
	//	tls-ca=FILE         PEM certificates of the authorities to trust instead of the system's
	//	tls=off             no TLS; only for loopback addresses
	//	fence=off           reads write nothing; only for a single MySQL that is never replaced by a replica
	//	fallback=HOST:PORT  another vtgate of the same database; may be repeated
	//	connections=N       maximum number of connections for views, and again for all else; 32 by default
	URL string
	// Password is used if the URL has no password-file.
	Password string
	// Cluster identifies the owner of the database. Create stores the value, and every transaction compares it.
	Cluster string
	// Shards is the number of shards including shard 0. Zero means DefaultShards. The number is fixed by Create.
	Shards int
	// Timeout limits a transaction with its retries, and also the wait before it. Zero means 10 seconds.
	Timeout time.Duration
	// KeptEvents is the number of commits that a watcher may fall behind. Zero means 4,194,304.
	KeptEvents kv.Index
}

// Validate returns an error for invalid settings. Validate reads no file.
func (c Config) Validate() error {
	switch {
	case c.Cluster == "" || len(c.Cluster) > 128:
		return errors.New("index store: the cluster ID must have 1 to 128 bytes")
	case c.Shards < 0 || c.Shards > MaxShards:
		return fmt.Errorf("index store: the number of shards must be 1 to %d", MaxShards)
	case c.Timeout != 0 && c.Timeout < time.Second:
		return errors.New("index store: the timeout must be a second or more")
	}
	return CheckURL(c.URL)
}

// CheckURL returns an error if text is not valid as Config.URL. The error does not quote text, which may have a
// password.
func CheckURL(text string) error {
	_, err := parseURL(text)
	return err
}

// location is a parsed Config.URL.
type location struct {
	user, database       string
	addresses            []string
	passwordFile, caFile string
	tls, fence           bool
	connections          int
}

func parseURL(text string) (location, error) {
	l := location{tls: true, fence: true, connections: defaultConnections}
	malformed := errors.New("index store: the URL must have the form mysql://USER@HOST[:PORT]/DATABASE[?PARAMETERS]")
	u, err := url.Parse(text)
	if err != nil {
		return l, malformed
	}
	if _, has := u.User.Password(); has {
		return l, errors.New("index store: the URL must not have a password; use the parameter password-file")
	}
	l.user, l.database = u.User.Username(), strings.TrimPrefix(u.Path, "/")
	query, err := url.ParseQuery(u.RawQuery)
	// With "@" or ":" in the name of a keyspace, vtgate would send the queries to a replica or to a single shard.
	if err != nil || u.Scheme != "mysql" || l.user == "" || u.Hostname() == "" || u.Fragment != "" ||
		l.database == "" || strings.ContainsAny(l.database, "/@:[") {
		return l, malformed
	}
	l.addresses = []string{net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "3306"))}
	for name, values := range query {
		for _, value := range values {
			if err := l.set(name, value); err != nil {
				return l, fmt.Errorf("index store: %w", err)
			}
		}
	}
	for _, address := range l.addresses {
		host, port, err := net.SplitHostPort(address)
		if n, badPort := strconv.ParseUint(port, 10, 16); err != nil || badPort != nil || n == 0 || host == "" {
			return l, errors.New("index store: an address must be HOST:PORT, with a port from 1 to 65535")
		}
		if !l.tls && host != "localhost" && !net.ParseIP(host).IsLoopback() {
			return l, errors.New("index store: tls=off is only allowed for loopback addresses")
		}
	}
	if !l.tls && l.caFile != "" {
		return l, errors.New("index store: tls-ca contradicts tls=off")
	}
	return l, nil
}

func (l *location) set(name, value string) error {
	toggle := func(setting *bool) error {
		if *setting = value == "on"; !*setting && value != "off" {
			return fmt.Errorf("%s must be on or off", name)
		}
		return nil
	}
	switch name {
	case "password-file":
		l.passwordFile = value
	case "tls-ca":
		l.caFile = value
	case "tls":
		return toggle(&l.tls)
	case "fence":
		return toggle(&l.fence)
	case "fallback":
		l.addresses = append(l.addresses, value)
	case "connections":
		if l.connections, _ = strconv.Atoi(value); l.connections < 1 || l.connections > maxConnections {
			return fmt.Errorf("connections must be 1 to %d", maxConnections)
		}
	default:
		return errors.New("the URL has a parameter other than password-file, tls-ca, tls, fence, fallback, connections")
	}
	return nil
}

// password returns the contents of the password file. If the URL names no file, it returns its argument.
func (l *location) password(otherwise string) (string, error) {
	if l.passwordFile == "" {
		return otherwise, nil
	}
	data, err := os.ReadFile(l.passwordFile)
	if err != nil {
		return "", fmt.Errorf("password-file: %w", err)
	}
	return strings.TrimRight(string(data), "\r\n"), nil
}

// tlsConfig returns the client TLS configuration, or nil for tls=off. The driver adds the name of the server.
func (l *location) tlsConfig() (*tls.Config, error) {
	if !l.tls {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if l.caFile != "" {
		data, err := os.ReadFile(l.caFile)
		if err != nil {
			return nil, fmt.Errorf("tls-ca: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(data) {
			return nil, fmt.Errorf("tls-ca: %s has no PEM certificate", l.caFile)
		}
	}
	return config, nil
}

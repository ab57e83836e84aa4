package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/hypervisor/tinyimage"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

const (
	// footprintFile is in the directory of an ephemeral server from the time when the server may have guests.
	footprintFile = "footprint.json"
	purgeTimeout  = 2 * time.Minute
	// networkSlots is the number of ephemeral servers with guests that a host can have at a time.
	networkSlots = 256
)

// reserveNetwork replaces the default prefix and public addresses of a server with guests by ones that no other server
// of the host has. They are reserved until release is called.
func reserveNetwork(cfg *config.Config) (release func(), err error) {
	if cfg.Hypervisor != "libvirt" {
		return func() {}, nil
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("real guests need root; use sudo, or leave out --hypervisor libvirt to simulate them")
	}
	for _, slot := range rand.Perm(networkSlots) {
		prefix := fmt.Sprintf("e%02x", slot)
		// The name of an abstract socket is free again when its process ends.
		lock, err := net.ListenPacket("unixgram", "@aureole/ephemeral/"+prefix)
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("reserving a prefix for the network: %w", err)
		}
		if used, err := link.Namespaces(prefix + "-"); err != nil {
			return nil, errors.Join(err, lock.Close())
		} else if len(used) > 0 {
			_ = lock.Close()
			continue
		}
		if cfg.HostPrefix == config.Default().HostPrefix {
			cfg.HostPrefix = prefix
		}
		if slices.Equal(cfg.PublicAddresses, config.Default().PublicAddresses) {
			cfg.PublicAddresses = []string{fmt.Sprintf("100.126.%d.0/24", slot)}
		}
		return func() { _ = lock.Close() }, nil
	}
	return nil, fmt.Errorf("this host already has %d ephemeral servers with guests", networkSlots)
}

// prepareGuests records in dir what purgeGuests must remove, and gives a running server the tiny image. A server
// without an image cannot have had a guest before.
func (p *program) prepareGuests(ctx context.Context, s *server.Server, dir string) error {
	if !s.RunsVMs() {
		return nil
	}
	text, err := json.Marshal(s.Footprint())
	if err != nil {
		return err
	}
	if err := datadir.WriteFile(filepath.Join(dir, footprintFile), text, 0o600); err != nil {
		return err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return fmt.Errorf("a directory for the tiny image: %w", err)
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP) // a build takes a minute
	defer stop()
	built, err := tinyimage.Build(ctx, tinyimage.Config{
		Dir: filepath.Join(cache, "aureole", "tinyimage"), Log: newLogger(p.err, config.Default()),
	})
	if err != nil {
		return err
	}
	quiet := *p
	quiet.out = io.Discard
	return quiet.addTiny(ctx, adminapi.NewClient(func(ctx context.Context) (net.Conn, error) {
		return datadir.DialAdmin(ctx, s.Data())
	}), built)
}

// mayHaveGuests reports whether prepareGuests was called for the directory of an ephemeral server.
func mayHaveGuests(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, footprintFile))
	return err == nil
}

// purgeGuests removes the guests and the network of the ephemeral server that had the directory.
func purgeGuests(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, footprintFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var f server.Footprint
	if err == nil {
		err = json.Unmarshal(text, &f)
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), purgeTimeout)
		defer cancel()
		err = f.Purge(ctx)
	}
	if err != nil {
		return fmt.Errorf("the guests of %s may still run; the next ephemeral server tries again to remove them: %w",
			dir, err)
	}
	return nil
}

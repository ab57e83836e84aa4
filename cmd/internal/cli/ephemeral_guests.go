package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/hypervisor/tinyimage"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

const (
	// footprintFile records the host resources to clean up after an ephemeral server. It is written to the server's
	// directory before any guest can start.
	footprintFile = "footprint.json"
	purgeTimeout  = 2 * time.Minute
	// networkSlots is the number of ephemeral servers with guests that a host can have at a time.
	networkSlots = 256
)

// prepareGuests records in dir what purgeGuests must remove, and gives a running server the tiny image. No guest can
// predate the record, because the server has no image until then.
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
	// Suppress the image ID that addTiny prints.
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

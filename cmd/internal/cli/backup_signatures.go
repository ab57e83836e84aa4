package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

const notAuthenticated = "No signature was checked: that requires the passphrase or --node-key."

func (f *destinationFlags) defineAuthentication(c *cobra.Command) {
	c.Flags().StringVar(&f.nodeKey, "node-key", "", "`file` with the server's node.key, instead of a passphrase")
	c.Flags().BoolVar(&f.unsigned, "unsigned", false, "accept a backup without a signature")
}

func (p *program) readSecrets(f *destinationFlags) (s recovery.Secrets, err error) {
	if s.Passphrase, err = p.readPassphrase(f); err != nil || f.nodeKey == "" {
		return s, err
	}
	if s.NodeKey, err = os.ReadFile(f.nodeKey); err != nil {
		return s, fmt.Errorf("node key: %w", err)
	}
	return s, nil
}

// explainUnsigned adds advice for the operator to recovery.ErrUnsigned.
func explainUnsigned(err error) error {
	if !errors.Is(err, recovery.ErrUnsigned) {
		return err
	}
	return fmt.Errorf("%w; if you made it without a passphrase or with an early build, and trust the backup "+
		"destination, add --unsigned; otherwise it has been tampered with", err)
}

// authenticate prints whether each backup whose ID begins with id is signed with the secret. It fails if any is forged,
// or if a restore would refuse the newest. Older backups may have other passphrases.
func (p *program) authenticate(
	ctx context.Context, repo *backup.Repository, id string, s recovery.Secrets, unsigned bool,
) error {
	if !s.IsSet() {
		fmt.Fprintln(p.out, notAuthenticated)
		return nil
	}
	all, err := repo.List(ctx)
	if err != nil {
		return err
	}
	var forged, wrongSecret, newest error
	var failures []error
	for _, l := range all {
		if l.Err != nil || !strings.HasPrefix(l.ID, id) {
			continue
		}
		// The list is oldest first, so after the loop this is the result for the newest backup.
		newest = recovery.Authenticate(ctx, repo, l.Manifest, s)
		// Only the newest backup to which the secret applies decides whether the secret is wrong.
		if s.NodeKey != nil || l.Manifest.Keys.Method == backup.KeysSealed {
			wrongSecret = nil
		}
		switch {
		case newest == nil && s.NodeKey == nil:
			fmt.Fprintf(p.out, "the passphrase decrypts the keys of %s, and authenticates that backup\n", l.ID)
		case newest == nil:
			fmt.Fprintf(p.out, "node.key authenticates the backup %s\n", l.ID)
		case errors.Is(newest, recovery.ErrForged):
			forged = newest
			failures = append(failures, forged)
		case errors.Is(newest, recovery.ErrUnsigned):
			failures = append(failures, newest)
		default:
			wrongSecret = fmt.Errorf("%w %s", newest, l.ID)
			failures = append(failures, wrongSecret)
		}
	}
	// --unsigned excuses a missing signature, but neither a forgery nor a wrong secret.
	if unsigned {
		newest = nil
	}
	err = cmp.Or(forged, wrongSecret, explainUnsigned(newest))
	for _, failure := range failures {
		if !errors.Is(err, failure) { // the error that is returned is printed anyway
			fmt.Fprintln(p.out, failure)
		}
	}
	return err
}

package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/hypervisor/acl"
)

// This file implements helpers for the "make run" and "make uninstall" scripts.

// printInspection prints the settings that decide what "make run" has to prepare. The hypervisor is empty unless the
// user has chosen one for this start.
func printInspection(w io.Writer, cfg config.Config, ephemeral bool) error {
	chosen := ""
	switch {
	case ephemeral:
		chosen = "test"
	case cfg.HypervisorGiven:
		chosen = cfg.Hypervisor
	}
	for _, dir := range append([]string{instanceDir(cfg)}, cfg.Data...) {
		if strings.ContainsFunc(dir, unicode.IsControl) { // the scripts read and record lines of fields
			return fmt.Errorf("%w: the directory %q has a control character in its name", config.ErrInvalid, dir)
		}
	}
	for _, dir := range cfg.Data {
		fmt.Fprintf(w, "data=%s\n", dir)
	}
	_, err := fmt.Fprintf(w, "instances=%s\nprefix=%s\nhypervisor=%s\n", instanceDir(cfg), cfg.HostPrefix, chosen)
	return err
}

// acl returns the command that finds and removes the entry of a group in an access control list. Debian does not
// install getfacl and setfacl by default.
func (p *program) acl() *cobra.Command {
	return &cobra.Command{
		Use: "acl has|revoke GID FILE", Hidden: true, Args: args(3, "has|revoke GID FILE"),
		RunE: func(_ *cobra.Command, a []string) error {
			gid, err := strconv.ParseUint(a[1], 10, 32)
			if err != nil || a[0] != "has" && a[0] != "revoke" {
				return fmt.Errorf("%w: aureole acl has|revoke GID FILE", errUsage)
			}
			has, err := acl.HasGroup(a[2], uint32(gid))
			switch {
			// A missing file, or a file system without ACLs, simply has no entry.
			case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errors.ErrUnsupported):
				return err
			case a[0] == "has":
				_, err = fmt.Fprintln(p.out, has)
				return err
			case has:
				return acl.RevokeGroup(a[2], uint32(gid))
			}
			return nil
		},
	}
}

//go:build !linux

package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
)

func (*program) doctor() *cobra.Command { return needsLinux("doctor") }

func (*program) fence() *cobra.Command { return needsLinux("fence") }

func needsLinux(name string) *cobra.Command {
	return &cobra.Command{Use: name, Hidden: true, RunE: func(*cobra.Command, []string) error {
		return fmt.Errorf("the command %s needs Linux", name)
	}}
}

func reserveNetwork(*config.Config) (release func(), err error) { return func() {}, nil }

package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/remote"
)

func (p *program) signIn() *cobra.Command {
	c := &cobra.Command{
		Use:   "sign-in",
		Short: "Print a link that signs you in to the web console",
		Long: `Print a link that signs you in to the web console with your access key. The link works once and expires
after 15 minutes. Whoever opens it first gets the access key's permissions.`,
		Args: args(0, ""),
	}
	var options remote.Options
	p.addEndpointFlags(c, &options)
	c.RunE = func(c *cobra.Command, _ []string) error {
		client, err := remote.New(c.Context(), options)
		if err != nil {
			return err
		}
		link, err := client.SignInLink(c.Context())
		if err == nil {
			_, err = fmt.Fprintln(p.out, link)
		}
		return err
	}
	return c
}

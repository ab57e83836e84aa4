package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) adminVolume() *cobra.Command {
	var choice adminapi.MirrorChoice
	resolve := p.call("resolve ACCOUNT VOLUME", "Keep one copy of a mirrored volume, and overwrite the other",
		2, "ACCOUNT VOLUME", func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			choice.Volume = a[1]
			return nil, cl.ResolveMirror(ctx, a[0], choice)
		})
	resolve.Long = `Keep one copy of a mirrored volume, and overwrite the other. This cannot be undone.

Use it when aureole status reports that a volume differs from its mirror, or has failed while its mirror
was stale. To keep the mirror, first stop the instance or detach the volume.`
	resolve.Flags().StringVar(&choice.Keep, "keep", "", "the `copy` to keep: primary or mirror")
	resolve.Flags().BoolVar(&choice.AcceptDataLoss, "accept-data-loss", false,
		"keep a stale mirror, which lacks writes and may be incomplete")
	return parent("volume", "Repair mirrored volumes", resolve)
}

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
	types := p.call("types", "Show the backend of each volume type", 0, "",
		func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.VolumeTypes(ctx) })
	unprotected := p.call("unprotected", "List the volumes that have only one good copy", 0, "",
		func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) {
			return cl.UnprotectedVolumes(ctx)
		})
	return parent("volume", "Manage the backends and the redundancy of EBS volumes", types, p.mapVolumeType(),
		unprotected, resolve)
}

func (p *program) mapVolumeType() *cobra.Command {
	c := p.call("map TYPE BACKEND", "Choose the backend for new volumes of a type", 2, "TYPE BACKEND",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			return cl.MapVolumeType(ctx, a[0], a[1])
		})
	c.Long = `Choose the backend for new volumes of a type. Existing volumes move only by ModifyVolume.

TYPE is an EBS volume type such as gp3, or "default" for all types that are not mapped.

BACKEND is "local" (one copy), "mirror" (two hosts), "auto" (a mirror wherever one could take over),
the name of a registered Ceph pool, or "default" to remove the type's mapping.`
	return c
}

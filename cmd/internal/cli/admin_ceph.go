package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
)

func (p *program) adminCeph() *cobra.Command {
	return parent("ceph", "Manage the Ceph pools for EBS volumes", p.addCephPool(), p.adoptImage(),
		p.call("list", "Show the registered pools and their health", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.CephPools(ctx) }),
		p.call("remove NAME", "Unregister a pool that no volume and no volume type uses", 1, "NAME",
			func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				return nil, cl.RemoveCephPool(ctx, a[0])
			}))
}

func (p *program) addCephPool() *cobra.Command {
	var r cephpool.Registration
	var keyFile string
	c := p.call("add NAME", "Register an RBD pool as a volume backend, or replace its monitors and key", 1, "NAME",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			f, err := os.Open(keyFile)
			if err != nil {
				return nil, fmt.Errorf("--key-file must name a file with the Ceph user's key: %w", err)
			}
			defer f.Close()
			key, err := io.ReadAll(io.LimitReader(f, 1<<10))
			if err != nil {
				return nil, err
			}
			r.Name, r.Key = a[0], strings.TrimSpace(string(key))
			return nil, cl.AddCephPool(ctx, r)
		})
	c.Flags().StringSliceVar(&r.Monitors, "monitors", nil, "the `addresses` of the monitors, as HOST:PORT,...")
	c.Flags().StringVar(&r.Pool, "pool", "", "the pool's `name` in Ceph; the default is NAME")
	c.Flags().StringVar(&r.User, "user", "aureole", "the Ceph `user`")
	c.Flags().StringVar(&keyFile, "key-file", "", "a `file` with the output of ceph auth get-key, or /dev/stdin")
	return c
}

func (p *program) adoptImage() *cobra.Command {
	var in adminapi.Adoption
	const arguments = "NAME [POOL/]IMAGE@SNAPSHOT ACCOUNT ZONE"
	c := p.call("adopt "+arguments, "Create a volume as a clone of an existing RBD snapshot", 4, arguments,
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			in.Snapshot, in.Account, in.Zone = a[1], a[2], a[3]
			return cl.AdoptImage(ctx, a[0], in)
		})
	c.Flags().StringVar(&in.Type, "type", "gp3", "the volume `type`")
	return c
}

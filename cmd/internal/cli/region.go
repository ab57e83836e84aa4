package cli

import (
	"cmp"
	"context"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/identity/region"
)

func (p *program) region() *cobra.Command {
	c := &cobra.Command{
		Use:   "region",
		Short: "Pair with another region for disaster recovery, and fail over",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	addRemoteFlags(c)
	var asJSON bool
	status := p.call("status", "Show the shared accounts, the recovery points, and what a failover would lose", 0, "",
		func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) {
			if asJSON {
				return cl.RegionLosses(ctx)
			}
			if err := p.printPair(ctx, cl); err != nil {
				return nil, err
			}
			return nil, p.printLosses(ctx, cl)
		})
	status.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	c.AddCommand(p.regionToken(), p.regionPair(), status,
		p.changePair("cut", "Unpair without contacting the other region; data and lock guards are kept", "",
			func(ctx context.Context, cl *adminapi.Client, _ string) error { return cl.UnpairRegion(ctx) }),
		p.changePair("limit",
			"Limit each node's bandwidth to the other region, in bytes per second: 10MiB, or 0", "SIZE",
			func(ctx context.Context, cl *adminapi.Client, size string) error {
				limit, err := config.ParseSize(size)
				if err != nil {
					return fmt.Errorf("%w: %w", errUsage, err)
				}
				return cl.SetRegionLimit(ctx, limit)
			}),
		p.call("recover ACCOUNT", "After a cut, revoke an account's credentials, suspend its work, and print a new root key",
			1, "ACCOUNT", func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				return cl.RecoverAccount(ctx, a[0])
			}))
	c.AddCommand(p.sharingCommands()...)
	return c
}

// changePair returns a command with at most one argument, which prints the region pair's status after applying change.
func (p *program) changePair(
	name, short, argument string, change func(context.Context, *adminapi.Client, string) error,
) *cobra.Command {
	// An empty argument name means that the command takes no argument.
	return p.call(name+" "+argument, short, min(len(argument), 1), argument,
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			if err := change(ctx, cl, cmp.Or(a...)); err != nil {
				return nil, err
			}
			return nil, p.printPair(ctx, cl)
		})
}

func (p *program) sharingCommands() []*cobra.Command {
	var change adminapi.SharingChange
	var lifted time.Duration
	verb := func(name, short string) *cobra.Command {
		return p.changePair(name, short, "ACCOUNT", func(ctx context.Context, cl *adminapi.Client, id string) error {
			if name == "unlock" {
				change.Seconds = int32(lifted.Seconds())
			}
			return cl.ChangeSharing(ctx, id, name, change)
		})
	}
	follow := verb("follow", "Replicate a shared account's users, roles and keys from the other region")
	follow.Flags().BoolVar(&change.Replace, "replace", false,
		"reuse an account from an earlier pairing: keep its data, and replace its users, roles, policies and keys")
	share := verb("share", "Allow the other region to replicate an account")
	for _, c := range []*cobra.Command{share, follow} {
		c.Flags().StringVar(&change.DeleteMarkers, "delete-markers", "",
			"`action` for deletions that were not replicated before this pairing: send or discard")
	}
	unlock := verb("unlock",
		"Temporarily allow a shared account to remove legal holds, bypass governance retention and change KMS keys")
	unlock.Flags().DurationVar(&lifted, "for", time.Hour, "`duration`, at most 24h; 0 restores the guard now")
	replicate := verb("replicate",
		"Replicate all buckets of a shared account with their settings; run it in both regions")
	replicate.Flags().BoolVar(&change.Off, "off", false, "stop replicating them; both regions keep their buckets")
	return []*cobra.Command{
		share, follow, replicate, unlock,
		verb("home", "Make this region a shared account's home region, even while the other region is down"),
		verb("unshare", "Stop sharing an account and remove its lock guard; the account and its data are kept"),
	}
}

func (p *program) printLosses(ctx context.Context, cl *adminapi.Client) error {
	s, err := cl.RegionLosses(ctx)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	for _, a := range s.Accounts {
		if a.ReplicatesBuckets {
			fmt.Fprintf(w, "\nBucket replication is on for the account %s.\n", a.ID)
		}
		for i, l := range a.Losses {
			if i == 0 || a.Losses[i-1].Region != l.Region {
				fmt.Fprintf(w, "\nIf %s failed now, the account %s would lose:\n", l.Region, a.ID)
			}
			fmt.Fprintf(w, "  %s\t%s\n", l.Resource, l.Reason)
		}
	}
	return w.Flush()
}

func addReachFlags(c *cobra.Command, r *region.Reach) {
	c.Flags().StringSliceVar(&r.Addresses, "address", nil,
		"`host:port` at which the other region reaches --region-listen; repeat for each node of a cluster")
	c.Flags().StringVar(&r.Endpoint, "client-address", "",
		"`host:port` of this region's endpoint, for DescribeRegions in the other region")
}

func (p *program) regionToken() *cobra.Command {
	var n adminapi.NewRegionToken
	c := p.call("token",
		`Print a single-use token for "aureole region pair" in the other region, valid for an hour`, 0, "",
		func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) {
			token, err := cl.CreateRegionToken(ctx, n)
			if err == nil {
				_, err = fmt.Fprintln(p.out, token)
			}
			return nil, err
		})
	addReachFlags(c, &n.Reach)
	c.Flags().StringSliceVar(&n.Accounts, "account", nil, "`id` of an account to share; repeatable or comma-separated")
	return c
}

func (p *program) regionPair() *cobra.Command {
	var pairing adminapi.Pairing
	c := p.changePair("pair",
		"Pair with the region that issued a token; - reads the token from standard input", "TOKEN",
		func(ctx context.Context, cl *adminapi.Client, token string) error {
			if err := (secretFlag{p.in, &pairing.Token}).Set(token); err != nil {
				return err
			}
			return cl.PairRegion(ctx, pairing)
		})
	addReachFlags(c, &pairing.Reach)
	return c
}

func (p *program) printPair(ctx context.Context, cl *adminapi.Client) error {
	s, err := cl.RegionStatus(ctx)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	if s.Peer == nil {
		fmt.Fprintf(w, "%s is not paired.\n", s.Region)
	} else {
		fmt.Fprintf(w, "%s is paired with %s: %s.\n", s.Region, s.Peer.Name, cmp.Or(s.Problem, "connected"))
	}
	if s.Limit > 0 {
		fmt.Fprintf(w, "Each node sends and receives at most %.4g MiB a second.\n", float64(s.Limit)/(1<<20))
	}
	if len(s.Accounts) > 0 {
		fmt.Fprintln(w, "\nACCOUNT\tHOME\tGUARD\tIDENTITIES")
	}
	for _, a := range s.Accounts {
		guard := "on"
		if !a.LiftedUntil.IsZero() {
			guard = "lifted until " + a.LiftedUntil.Format(time.RFC3339)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", a.ID, a.Home, guard, a.State)
	}
	printRecoveryPoints(w, s.RecoveryPoints)
	if s.RecoveryPointsProblem != "" {
		fmt.Fprintln(w, "Cannot read all recovery points:", s.RecoveryPointsProblem)
	}
	return w.Flush()
}

package cli

import (
	"context"
	"fmt"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/resource/quota"
)

func (p *program) adminQuota() *cobra.Command {
	c := &cobra.Command{
		Use:   "quota",
		Short: "Manage the quotas of buckets and accounts",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	var q adminapi.Quota
	var size string
	of := func(c *cobra.Command) *cobra.Command {
		c.Flags().StringVar(&q.Bucket, "bucket", "", "`name` of a bucket")
		c.Flags().StringVar(&q.AccountID, "account", "", "12-digit `id` of an account")
		return c
	}
	set := of(&cobra.Command{
		Use:   "set [NAME=LIMIT...]",
		Short: "Set quotas of a bucket or an account",
		Long: fmt.Sprintf(`Set quotas of a bucket or an account.

NAME=LIMIT sets one quota of an account and leaves its others as they are. LIMIT is a number, a size such as 10GiB,
"unlimited" or "default". The names are:
%v

Without NAME=LIMIT, the command sets both --bytes and --objects, and removes the limit that is not given.
With neither flag it removes both limits of a bucket; for an account, write bytes=default objects=default.`,
			services.Quotas()),
		RunE: func(c *cobra.Command, limits []string) error {
			var err error
			if q.MaxBytes, err = config.ParseSize(size); err != nil {
				return err
			}
			flags := c.Flags().Changed("bytes") || c.Flags().Changed("objects")
			if len(limits) == 0 && !flags && q.AccountID != "" {
				return fmt.Errorf("%w: give NAME=LIMIT; NAME=unlimited or NAME=default removes a limit, "+
					"and aureole admin quota get shows the limits", errUsage)
			}
			if len(limits) > 0 && flags {
				return fmt.Errorf("%w: when you use NAME=LIMIT, write bytes=LIMIT and objects=LIMIT", errUsage)
			}
			if q.Set, err = parseLimits(limits); err != nil {
				return fmt.Errorf("%w: %w", errUsage, err)
			}
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) { return cl.SetQuota(ctx, q) })
		},
	})
	set.Flags().Int64Var(&q.MaxObjects, "objects", 0,
		"maximum number of object `versions`, including delete markers; 0 for no limit")
	set.Flags().StringVar(&size, "bytes", "0", "maximum total `size`, such as 10GiB; 0 for no limit")
	get := of(&cobra.Command{
		Use:   "get",
		Short: "Show a bucket's or account's quotas and usage",
		Args:  args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.Quota(ctx, q.Bucket, q.AccountID)
			})
		},
	})
	var all bool
	list := &cobra.Command{
		Use:   "list",
		Short: "List accounts and buckets with custom quotas, and their usage",
		Args:  args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.ListQuotas(ctx, all)
			})
		},
	}
	list.Flags().BoolVar(&all, "all", false, "also list the accounts that have only the defaults")
	c.AddCommand(set, get, list)
	return c
}

// parseLimits parses arguments of the form NAME=LIMIT for adminapi.Quota.Set.
func parseLimits(given []string) (map[string]*int64, error) {
	all := map[string]*int64{}
	for _, arg := range given {
		text, value, _ := strings.Cut(arg, "=")
		name, ok := services.Quotas().Parse(text)
		if !ok {
			return nil, fmt.Errorf("%q: want NAME=LIMIT with one of %v", arg, services.Quotas())
		}
		// A nil limit restores the default.
		all[text] = nil
		if value == "default" {
			continue
		}
		limit, err := config.ParseLimit(name, value)
		if err != nil {
			return nil, err
		}
		if limit == quota.Unlimited {
			limit = adminapi.Unlimited
		}
		all[text] = &limit
	}
	return all, nil
}

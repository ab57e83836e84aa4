package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
)

func (p *program) adminTarget() *cobra.Command {
	c := &cobra.Command{
		Use:   "target",
		Short: "Manage external targets for notifications, replication and storage tiering",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	var t adminapi.Target
	var all bool
	put := &cobra.Command{
		Use:   "put NAME",
		Short: "Add or replace an external target",
		Long: `Add or replace an external target.

Notification configurations refer to the target as arn:aureole:KIND:::NAME or, for tools that accept
only AWS ARNs, as arn:aws:sqs:REGION:ACCOUNT:NAME. Replication configurations refer to an s3 target as
arn:aws:s3:::NAME.

Only the accounts that you specify can use the target; the default is the operator's account. If several
accounts replicate to one target, each replica's key is prefixed with its account ID. The exception is
an account that was the target's only user at first: its replicas keep their original keys.`,
		Args: args(1, "NAME"),
		RunE: func(c *cobra.Command, a []string) error {
			t.Name = a[0]
			if all {
				t.Accounts = []string{"*"}
			}
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error { return cl.PutTarget(ctx, t) })
		},
	}
	f := put.Flags()
	f.StringVar(&t.Kind, "kind", "", "webhook, nats, sqs or s3")
	f.StringVar(&t.URL, "url", "", "`address` of the webhook, NATS server, queue or S3 endpoint")
	f.StringVar(&t.Subject, "subject", "", "NATS `subject`")
	f.BoolVar(&t.Stream, "stream", false,
		"the subject belongs to a JetStream stream, which must acknowledge each message")
	f.StringVar(&t.Bucket, "bucket", "", "destination bucket; defaults to `NAME`")
	f.StringVar(&t.Region, "region", "", "signing `region`; defaults to us-east-1")
	f.StringVar(&t.AccessKey, "access-key", "", "access key `id`, or NATS user")
	f.Var(secretFlag{p.in, &t.Secret}, "secret",
		"secret key, NATS password or token, or the bearer `token` of a webhook; - reads it from standard input")
	f.Func("bandwidth", "replication bandwidth from each node to an s3 target, as a `size` per second, such as 10MiB",
		func(size string) (err error) {
			t.Bandwidth, err = config.ParseSize(size)
			return err
		})
	f.StringSliceVar(&t.Accounts, "account", nil,
		"`id` of an account that may use the target; repeatable or comma-separated; defaults to the operator's")
	f.BoolVar(&all, "all-accounts", false, "allow all current and future accounts to use the target")
	put.MarkFlagsMutuallyExclusive("account", "all-accounts")
	list := &cobra.Command{
		Use:   "list",
		Short: "List targets, without their secrets",
		Args:  args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) { return cl.ListTargets(ctx) })
		},
	}
	del := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a target; pending deliveries are retried until it is added again or they expire",
		Args:  args(1, "NAME"),
		RunE: func(c *cobra.Command, a []string) error {
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
				return cl.DeleteTarget(ctx, a[0])
			})
		},
	}
	c.AddCommand(put, list, del)
	return c
}

package cli

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/trace"
)

// tracePeriod is the least time from one poll to the next.
const tracePeriod = 200 * time.Millisecond

func (p *program) trace() *cobra.Command {
	c := &cobra.Command{
		Use:   "trace",
		Short: "Stream live requests from all services and nodes",
		Long: `Show requests from all services and nodes as they complete, until you press Ctrl-C.

A request must match all filters. Signatures, tokens, secret keys and bodies are never shown. Tracing
never blocks requests; dropped entries are reported on standard error.`,
		Example: "  aureole trace --errors\n  aureole trace --bucket photos --min-duration 500ms --json",
		Args:    args(0, ""),
	}
	addRemoteFlags(c)
	filters := pflag.NewFlagSet("", pflag.ContinueOnError)
	filters.String("service", "", "only the service with this signing `name`, such as s3, ec2 or monitoring")
	filters.String("action", "", "only the action with this `name`, such as PutObject")
	filters.String("account", "", "only callers of the account with this `id`")
	filters.String("bucket", "", "only the bucket with this `name`")
	filters.String("status", "", "only this HTTP `status`, such as 404 or 5xx")
	filters.Bool("errors", false, "only requests that have failed")
	filters.Duration("min-duration", 0, "only requests that took at least this long, such as 250ms")
	c.Flags().AddFlagSet(filters)
	asJSON := c.Flags().Bool("json", false, "print a line of JSON for each request")
	c.RunE = func(c *cobra.Command, _ []string) error {
		// The random ID lets the server continue each poll where the previous one ended.
		query := url.Values{"reader": {rand.Text()}}
		filters.VisitAll(func(f *pflag.Flag) {
			if f.Changed {
				query.Set(f.Name, f.Value.String())
			}
		})
		if _, err := trace.ParseFilter(query); err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		format := (*trace.Record).Text
		if *asJSON {
			format = (*trace.Record).JSON
		}
		return p.followTrace(c, query, format)
	}
	return c
}

// followTrace returns only after an error. A signal terminates the process, and the server notices that the polls have
// stopped.
func (p *program) followTrace(c *cobra.Command, query url.Values, format func(*trace.Record) string) error {
	cl, err := p.client(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	out, ticks, missing := bufio.NewWriter(p.out), time.Tick(tracePeriod), 0
	for first := true; ; first = false {
		page, err := cl.Trace(c.Context(), query)
		if e, ok := errors.AsType[*adminapi.Error](err); ok && !first && e.Status == http.StatusServiceUnavailable {
			fmt.Fprintf(p.err, "Trying again: %v\n", err) // a cluster may be electing a leader
			time.Sleep(time.Second)
			continue
		} else if err != nil {
			return err
		}
		for i := range page.Records {
			fmt.Fprintln(out, format(&page.Records[i]))
		}
		if err := out.Flush(); err != nil {
			return err
		}
		if first {
			fmt.Fprintln(p.err, "Tracing. Press Ctrl-C to stop.")
		} else if len(page.Began) > 0 {
			fmt.Fprintf(p.err, "Requests may be missing: %s has restarted, or the trace was not read for a while.\n",
				cmp.Or(strings.Join(page.Began, ", "), "the server"))
		}
		if page.Dropped > 0 {
			fmt.Fprintf(p.err, "Dropped %d requests that came faster than they were read. Use filters.\n", page.Dropped)
		}
		if page.Missing != missing {
			missing = page.Missing
			fmt.Fprintf(p.err, "Nodes that do not respond, and whose requests are missing: %d.\n", missing)
		}
		<-ticks
	}
}

package cli

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/core/services/usage"
	"github.com/aureole-cloud/aureole/core/services/usage/price"
)

// usage returns the command that reports every account's usage and costs.
func (p *program) usage() *cobra.Command {
	var month string
	var asCSV, asJSON bool
	c := p.call("usage", "Report monthly usage and costs for all accounts", 0, "",
		func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) {
			report, err := cl.MonthlyUsage(ctx, month)
			switch e, refused := errors.AsType[*adminapi.Error](err); {
			case refused && e.Status == http.StatusForbidden:
				return nil, fmt.Errorf("%w\nFor the costs of your own account, run: aws ce get-cost-and-usage", err)
			case err != nil || asJSON:
				return report, err
			case asCSV:
				return nil, writeUsageCSV(p.out, &report)
			default:
				return nil, writeUsageTable(p.out, &report)
			}
		})
	c.Long = `Report monthly usage and costs for all accounts, using the price lists from "aureole admin prices".

The table is rounded; CSV and JSON are exact. Months are in UTC. A month is closed an hour after it
ends, and does not change afterwards.`
	c.Example = `  aureole usage
  aureole usage --month last --csv`
	c.Flags().StringVar(&month, "month", "current", "the `month`: current, last, or one such as 2027-01")
	c.Flags().BoolVar(&asCSV, "csv", false, "print CSV")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	c.MarkFlagsMutuallyExclusive("csv", "json")
	c.AddCommand(p.configureUsage(),
		p.call("export", "Run the daily export now, and print the URLs of its files", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ExportUsage(ctx) }),
		p.call("rewind", "Delete usage records that a wrong clock dated in the future", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) {
				return nil, cl.RewindUsage(ctx)
			}))
	addRemoteFlags(c)
	return c
}

func (p *program) configureUsage() (c *cobra.Command) {
	var given usage.Settings
	c = p.call("configure", "Show or set the usage retention period and export destination", 0, "",
		func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) {
			old, err := cl.UsageSettings(ctx)
			if !c.Flags().Changed("months") {
				given.Months = old.Months
			}
			if !c.Flags().Changed("export") {
				given.Export = old.Export
			}
			if err == nil && given != old {
				err = cl.PutUsageSettings(ctx, given)
			}
			return given, err
		})
	c.Flags().IntVar(&given.Months, "months", 0, "`number` of closed months to keep; older ones are deleted within a day")
	c.Flags().StringVar(&given.Export, "export", "",
		"`s3://BUCKET/PREFIX` in the operator's account for the daily FOCUS export; empty to disable")
	return c
}

func writeUsageCSV(out io.Writer, r *usage.Report) error {
	rows := [][]string{{"month", "account", "name", "service", "usage_type", "quantity", "unit", "cost", "currency"}}
	for _, a := range r.Accounts {
		if strings.IndexAny(a.Name, "=+-@") == 0 { // a spreadsheet would take the name for a formula
			a.Name = "'" + a.Name
		}
		for _, l := range a.Lines {
			cost := ""
			// Currency is empty if the month has no price list.
			if r.Currency != "" {
				cost = l.Cost.String()
			}
			rows = append(rows, []string{
				r.Month, a.Account, a.Name, l.Service, l.UsageType, l.Quantity.String(), l.Unit, cost, r.Currency,
			})
		}
	}
	return csv.NewWriter(out).WriteAll(rows)
}

func writeUsageTable(out io.Writer, r *usage.Report) error {
	if r.Closed {
		fmt.Fprintf(out, "%s, closed\n", r.Month)
	} else {
		fmt.Fprintf(out, "%s, up to %s UTC\n", r.Month, r.Through.Format(time.DateTime))
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	row := func(account, service, usageType, quantity, unit, cost string) {
		fmt.Fprintf(w, "%s\t%s\t%s\t%16s\t%s", account, service, usageType, quantity, unit)
		if r.Currency != "" {
			fmt.Fprintf(w, "\t%12s", cost)
		}
		fmt.Fprintln(w)
	}
	row("ACCOUNT", "SERVICE", "USAGE TYPE", "QUANTITY", "UNIT", r.Currency)
	for _, a := range r.Accounts {
		name := fmt.Sprintf("%s (%s)", a.Name, a.Account)
		for _, l := range a.Lines {
			row(name, l.Service, l.UsageType, l.Quantity.StringFixed(6), l.Unit, l.Cost.StringFixed(4))
			name = ""
		}
		if r.Currency != "" {
			row("", "total", "", "", "", a.Cost.StringFixed(4))
		}
	}
	if r.Currency != "" {
		row("all accounts", "total", "", "", "", r.Cost.StringFixed(4))
	} else {
		fmt.Fprintln(w, `The month has no prices; see "aureole admin prices".`)
	}
	return w.Flush()
}

// adminPrices returns the command for price lists.
func (p *program) adminPrices() *cobra.Command {
	template := &cobra.Command{
		Use: "template", Short: "Print a price list with every usage type and its unit", Args: args(0, ""),
		RunE: func(*cobra.Command, []string) error {
			now := time.Now().UTC()
			_, err := io.WriteString(p.out,
				price.Template(services.Declaration(nil).Products, now.AddDate(0, 0, 1-now.Day())))
			return err
		},
	}
	set := p.call("set FILE", "Add a price list, or replace the list with the same date", 1, "FILE",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			document, err := os.ReadFile(a[0])
			if err != nil {
				return nil, err
			}
			if err := cl.PutPrices(ctx, string(document)); err != nil {
				return nil, err
			}
			var list struct{ From, Currency string }
			_ = yaml.Unmarshal(document, &list) // the server has checked it
			_, err = fmt.Fprintf(p.out, "The prices in %s apply from %s.\n", list.Currency, list.From)
			return nil, err
		})
	set.Long = `Add a price list, or replace the list with the same date.

A price list applies from its date until the date of the next one. Usage types that it omits are free.
The date may be in the past, but not in a closed month.`
	return parent("prices", "Manage price lists", template, set,
		p.call("list", "Print all price lists", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.Prices(ctx) }),
		p.call("delete DATE", "Delete the price list with the given date", 1, "DATE",
			func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				return nil, cl.DeletePrices(ctx, a[0])
			}))
}

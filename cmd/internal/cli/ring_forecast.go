package cli

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// ringMovement returns the command pause or resume.
func (p *program) ringMovement(f *ringFlags, verb, short, done string) *cobra.Command {
	return &cobra.Command{Use: verb, Short: short, Args: args(0, ""), RunE: func(c *cobra.Command, _ []string) error {
		return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
			r, err := cl.SetMovement(ctx, verb)
			if err != nil {
				return err
			}
			if f.json {
				return printJSON(p.out, r)
			}
			printForecast(p.out, r.Forecast)
			_, err = fmt.Fprintln(p.out, done)
			return err
		})
	}}
}

// printForecast prints what a change writes and whether it fits, if the server sent a forecast.
func printForecast(w io.Writer, f repair.Forecast) {
	if len(f.Devices) == 0 {
		return
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	if f.Bytes > 0 {
		fmt.Fprintln(t, "DEVICE\tNOW\tAFTERWARDS\tUSABLE")
		for _, d := range f.Devices {
			fmt.Fprintf(t, "%d\t%s\t%s\t%s\n", d.ID, bytesText(d.Now), bytesText(d.After), bytesText(d.Usable))
		}
	}
	_ = t.Flush()
	fits := map[bool]string{true: "It fits.", false: "It does NOT fit."}[f.Fits]
	fmt.Fprintf(w, "About %s of object data will be written. %s\n", bytesText(f.Bytes), fits)
	if f.Refusal != "" {
		fmt.Fprintf(w, "The change would be refused: %s.\n", f.Refusal)
	}
}

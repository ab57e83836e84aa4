package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/storage/ring"
)

func (p *program) ringCode(f *ringFlags) *cobra.Command {
	return &cobra.Command{
		Use: "code auto|off|DATA+PARITY", Short: "Choose the erasure code of large bodies, and convert them",
		Long: `Choose how bodies of 512 KiB or more are stored. The stored bodies are converted in the background.
They keep their code when nodes or disks are added, until this command is run again.

  auto   2+1 on three or four failure domains, 3+2 on five, 4+2 on six or more, and replicas on fewer than three
  8+3    that many data and parity fragments, each in a failure domain of its own
  off    replicas

Failure domains are the nodes of a cluster, or the disks of a single server. A body survives the loss of as many as its
code has parity fragments: 2+1 takes half the space of three replicas, but survives one loss instead of two.`,
		Args: args(1, "auto|off|DATA+PARITY"),
		RunE: func(c *cobra.Command, a []string) error {
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
				r, err := cl.SetCode(ctx, a[0])
				if err != nil {
					return err
				}
				if f.json {
					return printJSON(p.out, r)
				}
				printForecast(p.out, r.Forecast)
				_, err = fmt.Fprintf(p.out, "large bodies: %s; aureole ring shows the progress\n",
					codeText(r.Redundancy))
				return err
			})
		},
	}
}

func codeText(r cluster.Redundancy) string {
	switch {
	case r.Coding == "off":
		return "replicas"
	case r.Best != "" && r.Code == "":
		return fmt.Sprintf("replicas; aureole ring code auto would convert them to %s", r.Best)
	case r.Best == "replicas":
		return "erasure code " + r.Code + "; with these zones, only replicas (aureole ring code off) are safer"
	case r.Best != "":
		return fmt.Sprintf("erasure code %s; aureole ring code auto would convert them to %s", r.Code, r.Best)
	case r.Code == "":
		return "replicas, until nodes, disks and zones allow an erasure code"
	case r.Coding != "auto" && r.Coding != r.Code:
		return fmt.Sprintf("erasure code %s, until nodes, disks and zones allow %s", r.Code, r.Coding)
	}
	return "erasure code " + r.Code
}

func survivalText(losses int) string {
	switch {
	case losses < 0:
		return "cannot be read"
	case losses == 0:
		return "survive no loss"
	case losses == 1:
		return "survive 1 loss"
	}
	return fmt.Sprintf("survive %d losses", losses)
}

// redundancyText returns a line about the redundancy, and a line about the repair, which is empty if none runs.
func redundancyText(r cluster.Redundancy) (redundancy, repair string) {
	p, work := r.Repair, "moving or converting"
	switch {
	case r.Bodies != nil && *r.Bodies > min(r.Store, r.Keys), r.Bodies == nil && min(r.Store, r.Keys) < p.Tolerates:
		redundancy = "the store and the keys, and so all data, " + survivalText(min(r.Store, r.Keys))
	case r.Tolerates != nil:
		redundancy = "the least redundant bodies " + survivalText(*r.Tolerates)
	case p.Restoring:
		redundancy = "the bodies under repair " + survivalText(p.Tolerates)
	default:
		redundancy = "being counted"
	}
	if p.Restoring {
		work = "rebuilding"
	}
	if p.BlobsLeft > 0 {
		repair = fmt.Sprintf("%s; %s of %s done, %d blobs left", work, bytesText(p.BytesDone),
			bytesText(p.BytesDone+p.BytesLeft), p.BlobsLeft)
		if p.SecondsLeft > 0 {
			repair += fmt.Sprintf(", about %v", time.Duration(p.SecondsLeft)*time.Second)
		}
	}
	if r.Paused && repair == "" {
		repair = "the movement of data is paused"
	}
	return redundancy, repair
}

// printRedundancy prints lines of a label, a separator and a text.
func printRedundancy(w io.Writer, r cluster.Redundancy, separator string) {
	if r.Coding == "" { // an older program
		return
	}
	redundancy, repair := redundancyText(r)
	fmt.Fprintln(w, "large bodies"+separator+codeText(r))
	fmt.Fprintln(w, "redundancy"+separator+redundancy)
	if repair != "" {
		fmt.Fprintln(w, "repair"+separator+repair)
	}
}

func printConversion(w io.Writer, to string) {
	const converted = "All bodies of 512 KiB or more are converted to "
	if c, err := ring.ParseCoding(to); err == nil {
		fmt.Fprintf(w, converted+"%s. They then take %.3g times their size, and %s.\n", to,
			float64(c.Code.Width())/float64(c.Code.Data), survivalText(int(c.Code.Parity)))
	} else if to != "" {
		fmt.Fprintln(w, converted+"replicas, each of which takes their full size.")
	}
}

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
		Use: "code auto|off|DATA+PARITY", Short: "Set the erasure code for large objects, and convert existing objects",
		Long: `Choose how objects of 512 KiB or more are stored. Existing objects are converted in the background. They
keep their code when you add nodes or disks, until you run this command again.

  auto   2+1 on three or four failure domains, 3+2 on five, 4+2 on six or more, and replicas on fewer than three
  8+3    that many data and parity fragments, each in a separate failure domain
  off    replicas

Failure domains are the nodes of a cluster, or the disks of a single server. A code tolerates one
failure for each parity fragment: 2+1 uses half the space of three replicas, but tolerates one failure
instead of two.`,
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
				_, err = fmt.Fprintf(p.out, "erasure coding: %s; aureole ring shows the progress\n",
					codeText(r.Redundancy))
				return err
			})
		},
	}
}

// codeText describes the erasure coding. r.Coding is the setting, r.Code the code in use ("" for replicas), and r.Best
// a better choice, if there is one.
func codeText(r cluster.Redundancy) string {
	switch {
	case r.Coding == "off":
		return "off (replicas)"
	case r.Best != "" && r.Code == "":
		return fmt.Sprintf("off (replicas); aureole ring code auto would convert large objects to %s", r.Best)
	case r.Best == "replicas":
		return r.Code + "; with these zones, only replicas (aureole ring code off) are safer"
	case r.Best != "":
		return fmt.Sprintf("%s; aureole ring code auto would convert large objects to %s", r.Code, r.Best)
	case r.Code == "":
		return "off (replicas), until nodes, disks and zones allow an erasure code"
	case r.Coding != "auto" && r.Coding != r.Code:
		return fmt.Sprintf("%s, until nodes, disks and zones allow %s", r.Code, r.Coding)
	}
	return r.Code
}

// toleranceText describes how many nodes, or disks of a single server, may fail without a loss of data.
func toleranceText(failures int) string {
	if failures < 0 {
		return "some data cannot be read"
	}
	return fmt.Sprint("failures tolerated: ", failures)
}

// redundancyText returns a line about the redundancy, and a line about the repair, which is empty if none runs.
func redundancyText(r cluster.Redundancy) (redundancy, repair string) {
	p, work := r.Repair, "moving or converting"
	// Bodies, Store and Keys are the failures that object data, metadata and keys tolerate. nil means not yet counted.
	switch {
	case r.Bodies != nil && *r.Bodies > min(r.Store, r.Keys), r.Bodies == nil && min(r.Store, r.Keys) < p.Tolerates:
		redundancy = toleranceText(min(r.Store, r.Keys)) + " (limited by the metadata and the keys)"
	case r.Tolerates != nil:
		redundancy = toleranceText(*r.Tolerates)
	case p.Restoring:
		redundancy = toleranceText(p.Tolerates) + " (limited by the data under repair)"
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
		repair = "rebalancing is paused"
	}
	return redundancy, repair
}

// printRedundancy prints lines of a label, a separator and a text.
func printRedundancy(w io.Writer, r cluster.Redundancy, separator string) {
	if r.Coding == "" { // an older release
		return
	}
	redundancy, repair := redundancyText(r)
	fmt.Fprintln(w, "erasure coding"+separator+codeText(r))
	fmt.Fprintln(w, "redundancy"+separator+redundancy)
	if repair != "" {
		fmt.Fprintln(w, "repair"+separator+repair)
	}
}

// printConversion describes a conversion of large objects to an erasure code or to replicas. An empty to means no
// conversion.
func printConversion(w io.Writer, to string) {
	const converted = "All objects of 512 KiB or more are converted to "
	if c, err := ring.ParseCoding(to); err == nil {
		fmt.Fprintf(w, converted+"%s. They then take %.3g times their size; %s.\n", to,
			float64(c.Code.Width())/float64(c.Code.Data), toleranceText(int(c.Code.Parity)))
	} else if to != "" {
		fmt.Fprintln(w, converted+"replicas, each of which takes their full size.")
	}
}

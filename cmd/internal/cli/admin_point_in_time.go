package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

func (p *program) restoreToTime() *cobra.Command {
	var in object.PointInTimeInput
	const arguments = "BUCKET[/PREFIX] TIME"
	c := p.call("restore-to-time "+arguments, "Return a versioned bucket to an earlier point in time", 2, arguments,
		func(ctx context.Context, cl *adminapi.Client, a []string) (_ any, err error) {
			in.Bucket, in.Prefix, _ = strings.Cut(strings.TrimPrefix(a[0], "s3://"), "/")
			if in.Time, err = time.Parse(time.RFC3339, a[1]); err != nil {
				return nil, fmt.Errorf("%w: TIME needs a date, a time and a zone, as in 2027-01-02T15:04:05Z", errUsage)
			}
			return nil, p.restorePages(ctx, cl, in)
		})
	c.Long = `Return a versioned bucket to an earlier point in time, such as 2027-01-02T15:04:05Z.

Without --apply, the command only lists the changes. It adds versions and delete markers, and deletes
nothing. You can interrupt it and run it again. The exit status is 1 if a key cannot be restored.`
	c.Flags().BoolVar(&in.Apply, "apply", false, "make the changes")
	return c
}

func (p *program) restorePages(ctx context.Context, cl *adminapi.Client, in object.PointInTimeInput) error {
	var restored, hidden, unchanged, failed int
	var size int64
	for more := true; more; more = in.After != "" {
		page, err := cl.RestoreToTime(ctx, in)
		if err != nil {
			return err
		}
		for _, c := range page.Changes {
			switch {
			case c.Error != "":
				failed++
				fmt.Fprintf(p.out, "error    %q: %q\n", c.Key, c.Error)
			case c.Version == "":
				hidden++
				fmt.Fprintf(p.out, "hide     %q\n", c.Key)
			default:
				restored, size = restored+1, size+c.Size
				fmt.Fprintf(p.out, "restore  %q, version %s\n", c.Key, c.Version)
			}
		}
		in.After, unchanged = page.Next, unchanged+page.Unchanged
	}
	summary := "Preview: %d to restore (%s), %d to hide, %d unchanged. Add --apply to make the changes.\n"
	if in.Apply {
		summary = "%d restored (%s), %d hidden, %d unchanged.\n"
	}
	fmt.Fprintf(p.out, summary, restored, bytesText(size), hidden, unchanged)
	if failed > 0 {
		return fmt.Errorf("some keys cannot be restored (%d); see the errors above", failed)
	}
	return nil
}

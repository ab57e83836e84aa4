package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/replication"
)

// printRecoveryPoints writes a table with tabs between its columns.
func printRecoveryPoints(w io.Writer, all []replication.BucketStatus) {
	if len(all) > 0 {
		fmt.Fprintln(w, "\nBUCKET\tREPLICATION\tRECOVERY POINT\tRPO\tLAST FOUND EQUAL\tNOTES")
	}
	for _, b := range all {
		direction, point, rpo, equal := "to", "unknown", "-", "never"
		if b.Incoming {
			direction = "from"
		}
		if !b.RecoveryPoint.IsZero() {
			point = b.RecoveryPoint.UTC().Format(time.RFC3339)
			rpo = max(time.Since(b.RecoveryPoint), 0).Round(time.Second).String()
		}
		if !b.Equal.IsZero() {
			equal = b.Equal.UTC().Format(time.RFC3339)
		}
		fmt.Fprintf(w, "%s\t%s %s\t%s\t%s\t%s\t%s\n", b.Bucket, direction, b.PeerBucket, point, rpo, equal, notesOn(&b))
	}
}

func notesOn(b *replication.BucketStatus) string {
	var notes []string
	count := func(n int64, what string) {
		if n > 0 {
			notes = append(notes, fmt.Sprint(n, " ", what))
		}
	}
	count(b.Missing, "missing")
	count(b.Conflicts, "in conflict")
	count(b.Extra, "only at the destination")
	count(b.Resent, "queued by the last comparison")
	if b.Filtered {
		notes = append(notes, "filtered by the rules")
	}
	if b.Problem != "" {
		notes = append(notes, b.Problem)
	}
	return strings.Join(notes, "; ")
}

package flowlog

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// RoleService is the principal that assumes the role of a flow log.
const RoleService = "vpc-flow-logs.amazonaws.com"

// maxStreams limits the interfaces in a file. No host has as many.
const maxStreams = 10_000

var (
	validGroup  = regexp.MustCompile(`^[\w./#-]{1,512}$`)
	validRole   = regexp.MustCompile(`^arn:aws:iam::\d{12}:role/[!-~]{1,600}$`)
	validPrefix = regexp.MustCompile(`^(eni-[0-9a-f]{1,17}-(?:all|accept|reject)) (\d{1,10}) `)
)

// Line is a record for a log group.
type Line struct {
	Start time.Time
	Text  string
}

// resolveGroup checks the settings for a log group, and sets Group if an ARN names the group.
func (s *Service) resolveGroup(account string, c *network.FlowLogSettings) error {
	if name, ok := strings.CutPrefix(c.Destination, arn.Format("logs", s.Region, account, "log-group:")); ok {
		c.Group = strings.TrimSuffix(name, ":*")
	}
	switch {
	case !validGroup.MatchString(c.Group):
		return invalid("LogGroupName or LogDestination must name a log group of this account and region.")
	case !validRole.MatchString(c.Role):
		return invalid("DeliverLogsPermissionArn must be the ARN of a role.")
	}
	return nil
}

// linePrefix returns the log stream name and timestamp that precede a record destined for a log group, or "" for S3.
func linePrefix(c *network.FlowLogSettings, r *Record) string {
	if c.Group == "" {
		return ""
	}
	return fmt.Sprintf("%s-%s %d ", r.Interface.ID, strings.ToLower(c.Traffic), r.Start.Unix())
}

// deliverToGroup delivers a file to a log group. It does not trust the file, which may come from a compute-only host.
func (s *Service) deliverToGroup(ctx context.Context, f *File) error {
	malformed := invalid("The file of the flow log is malformed.")
	z, err := gzip.NewReader(bytes.NewReader(f.Body))
	if err != nil {
		return malformed
	}
	streams, lines := map[string][]Line{}, bufio.NewScanner(io.LimitReader(z, 2*maxFile))
	lines.Scan() // skip the header line
	for lines.Scan() {
		text := lines.Text()
		m := validPrefix.FindStringSubmatch(text)
		if m == nil || len(streams) > maxStreams {
			return malformed
		}
		start, _ := strconv.ParseInt(m[2], 10, 64) // it has at most ten digits
		streams[m[1]] = append(streams[m[1]], Line{time.Unix(start, 0), text[len(m[0]):]})
	}
	if lines.Err() != nil {
		return malformed
	}
	return s.ToGroup(ctx, f, streams)
}

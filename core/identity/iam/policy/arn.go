package policy

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	policyVariable = regexp.MustCompile(`\$\{[^}]*\}`)
	// regionalS3Resource matches the resources of S3 whose ARNs have a region and an account. Buckets and objects have
	// neither.
	regionalS3Resource = regexp.MustCompile(`^([*?]|accesspoint|access-grants|async-request|job|storage-lens)`)
)

// CheckARNs returns an error that wraps ErrMalformed if a Resource or NotResource element has an ARN that no resource
// can have. A Deny with such an ARN would deny nothing. The messages are those of IAM's CreatePolicy.
//
// Parse does not make this check, because documents that an earlier version has stored must keep their meaning.
func (d *Document) CheckARNs() error {
	for i := range d.Statements {
		for _, arn := range d.Statements[i].Resources {
			if fault := arnFault(arn); fault != "" {
				return malformed("%s", fault)
			}
		}
	}
	return nil
}

// arnFault returns the problem with an ARN pattern, or "" if the pattern can match an ARN.
func arnFault(arn string) string {
	const partition, service, region, account, resource = 1, 2, 3, 4, 5
	if !strings.HasPrefix(arn, "arn:") {
		return "" // Parse has checked that the pattern begins with a wildcard
	}
	pattern := policyVariable.ReplaceAllString(arn, "*")
	fields := strings.SplitN(pattern, ":", resource+1)
	literal := func(i int) bool { return i < len(fields) && fields[i] != "" && !strings.ContainsAny(fields[i], "*?") }
	short := len(fields) <= resource // a wildcard must stand for the missing fields
	bucket := !short && fields[service] == "s3" && !regionalS3Resource.MatchString(fields[resource])
	switch {
	case fields[partition] == "" || literal(partition) && fields[partition] != "aws":
		return fmt.Sprintf("Partition %q is not valid for resource %q.", fields[partition], arn)
	case short && (!strings.Contains(pattern, "*") || slashBeforeWildcard(pattern)),
		len(fields) > service && fields[service] == "":
		// legacyFault is IAM's generic "failed legacy parsing" message.
		return legacyFault
	case literal(region) && fields[service] == "iam":
		return fmt.Sprintf("IAM resource %s cannot contain region information.", arn)
	case literal(region) && bucket:
		return fmt.Sprintf("Resource %s can not contain region information.", arn)
	case literal(account) && bucket:
		return fmt.Sprintf("Resource %s cannot contain an account id.", arn)
	}
	return ""
}

// slashBeforeWildcard reports whether a pattern has a slash before its first asterisk. Only the last field of an ARN
// can have a slash.
func slashBeforeWildcard(pattern string) bool {
	before, _, _ := strings.Cut(pattern, "*")
	return strings.Contains(before, "/")
}

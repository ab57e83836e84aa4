package s3api

import (
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object"
)

// parseRange parses a Range header. It returns no range for what S3 ignores: other units, several ranges, and invalid
// values.
func parseRange(v string) object.Range {
	spec, ok := strings.CutPrefix(strings.TrimSpace(v), "bytes=")
	if !ok || strings.IndexByte(spec, ',') >= 0 {
		return object.Range{}
	}
	from, to, ok := strings.Cut(spec, "-")
	if !ok {
		return object.Range{}
	}
	from, to = strings.TrimSpace(from), strings.TrimSpace(to)
	first, okFirst := parseDigits(from)
	last, okLast := parseDigits(to)
	switch {
	case from == "" && okLast:
		return object.Range{Kind: object.RangeSuffix, Last: last}
	case okFirst && to == "":
		return object.Range{Kind: object.RangeFrom, First: first}
	case okFirst && okLast && first <= last:
		return object.Range{Kind: object.RangeFromTo, First: first, Last: last}
	}
	return object.Range{}
}

// parseCopyRange parses x-amz-copy-source-range. It must have both ends: bytes=first-last.
func parseCopyRange(v string) (object.Range, bool) {
	rng := parseRange(v)
	return rng, rng.Kind == object.RangeFromTo
}

// parseDigits parses a decimal number without a sign. Numbers that do not fit into an int64 become the largest one.
func parseDigits(s string) (int64, bool) {
	if s == "" {
		return 0, false
	}
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return 0, false
		}
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return 1<<63 - 1, true
	}
	return n, true
}

// contentRange returns the Content-Range header for a range of a body.
func contentRange(offset, length, size int64) string {
	b := make([]byte, 0, 48)
	b = append(b, "bytes "...)
	b = strconv.AppendInt(b, offset, 10)
	b = append(b, '-')
	b = strconv.AppendInt(b, offset+length-1, 10)
	b = append(b, '/')
	return string(strconv.AppendInt(b, size, 10))
}

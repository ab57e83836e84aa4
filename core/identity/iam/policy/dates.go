package policy

import (
	"cmp"
	"fmt"
	"regexp"
	"time"
)

// shortDate matches the dates of ISO 8601 in which fields have fewer digits or are omitted.
var shortDate = regexp.MustCompile(`^(\d{1,4})(?:-(\d\d?)(?:-(\d\d?))?)?` +
	`(?:[Tt](?:(\d\d?)(?::(\d\d?)(?::(\d\d?)(\.\d{1,9})?)?)?)?(?:[Zz]|([+-]\d\d)(?::?(\d\d))?)?)?$`)

// parseAnyDate is like parseDate, and also takes the short forms that IAM accepts, such as 2026-05 and 2026-05-01T9:30.
// A time without an offset is in UTC.
func parseAnyDate(s string) (time.Time, bool) {
	if t, ok := parseDate(s); ok {
		return t, true
	}
	m := shortDate.FindStringSubmatch(s)
	if m == nil {
		return time.Time{}, false
	}
	return parseDate(fmt.Sprintf("%04s-%02s-%02sT%02s:%02s:%02s%s%s:%02s",
		m[1], cmp.Or(m[2], "1"), cmp.Or(m[3], "1"), m[4], m[5], m[6], m[7], cmp.Or(m[8], "+00"), m[9]))
}

func isAnyDate(s string) bool { _, ok := parseAnyDate(s); return ok }

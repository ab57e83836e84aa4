package network

import "strings"

// ZoneID returns the id of an availability zone, such as use1-az1 for us-east-1a. It is the same for all accounts.
func ZoneID(region string, i int) string {
	var b strings.Builder
	for n, part := range strings.Split(region, "-") {
		switch {
		case n == 0 || part == "":
			b.WriteString(part)
		// A compound direction keeps both initials: southeast becomes se.
		case len(part) == len("northeast") && (strings.HasPrefix(part, "north") || strings.HasPrefix(part, "south")):
			b.WriteString(part[:1] + part[5:6])
		default:
			b.WriteString(part[:1])
		}
	}
	return b.String() + "-az" + string(rune('1'+i))
}

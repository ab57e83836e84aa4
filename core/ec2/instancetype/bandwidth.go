package instancetype

import (
	"regexp"
	"strconv"
)

// namedRates maps the network performance labels of older types to Mbit/s. AWS publishes no numbers for them.
var namedRates = map[string]int{"Very Low": 100, "Low": 300, "Low to Moderate": 500, "Moderate": 1000, "High": 2500}

var statedRate = regexp.MustCompile(`^(?:Up to )?(\d{1,3}(?:\.\d+)?) (Gigabit|Megabit)$`)

// Mbps returns the bandwidth that Network states, in Mbit/s for each direction. It returns 0, which means no limit, for
// any text other than EC2's labels (such as "Moderate"), "[Up to] N Gigabit" and "[Up to] N Megabit" with N below
// 1,000.
func (t *Type) Mbps() int {
	m := statedRate.FindStringSubmatch(t.Network)
	if m == nil {
		return namedRates[t.Network]
	}
	rate, _ := strconv.ParseFloat(m[1], 64) // the pattern admits only numbers
	if m[2] == "Gigabit" {
		rate *= 1000
	}
	return max(1, int(rate))
}

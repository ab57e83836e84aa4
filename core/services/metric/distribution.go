package metric

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"strings"
)

// maxBins limits the distinct values in a Distribution.
const maxBins = 512

// Bin counts how often a value has occurred.
type Bin struct{ Value, Count float64 }

// Distribution summarizes samples. The zero value has none. Count, Sum, Min and Max are exact. Percentiles are exact up
// to 512 different values; beyond that, values are rounded until 512 bins suffice. If the largest sample is at most
// 30,000 times the smallest, the rounding changes a value by less than 1.6 %.
//
// A copy shares Bins with the original, so only one of the two may be changed.
type Distribution struct {
	Count, Sum, Min, Max float64
	// Bins is sorted by value. It is empty if Min equals Max, or if only the four statistics above are known.
	Bins []Bin `json:",omitempty"`
	// Rounded is the number of low bits that the values of Bins have lost.
	Rounded uint8 `json:",omitempty"`
}

// Add adds count samples of the finite value x.
func (d *Distribution) Add(x, count float64) {
	d.Merge(Distribution{Count: count, Sum: x * count, Min: x, Max: x})
}

// Merge adds the samples of another distribution, which it neither changes nor retains.
func (d *Distribution) Merge(o Distribution) {
	switch {
	case o.Count == 0:
		return
	case d.Count == 0:
		d.Bins, d.Rounded = slices.Clone(o.Bins), o.Rounded
	// One side is a statistic set without individual values, so percentiles are lost.
	case !d.hasValues() || !o.hasValues():
		d.Bins, d.Rounded = nil, 0
	// The samples are not all equal, so bins are needed. A side without bins has a single value.
	case min(d.Min, o.Min) < max(d.Max, o.Max):
		if len(d.Bins) == 0 {
			d.insert(Bin{d.Min, d.Count})
		}
		if o.Rounded > d.Rounded {
			d.round(o.Rounded)
		}
		if len(o.Bins) == 0 {
			d.insert(Bin{o.Min, o.Count})
		}
		for _, bin := range o.Bins {
			d.insert(bin)
		}
	}
	d.mergeTotals(o)
}

// mergeTotals is like Merge for a distribution whose percentiles are not needed.
func (d *Distribution) mergeTotals(o Distribution) {
	if d.Count == 0 {
		d.Min, d.Max = o.Min, o.Max
	}
	d.Count, d.Sum, d.Min, d.Max = d.Count+o.Count, d.Sum+o.Sum, min(d.Min, o.Min), max(d.Max, o.Max)
}

func (d *Distribution) hasValues() bool { return d.Min == d.Max || len(d.Bins) > 0 }

func (d *Distribution) insert(bin Bin) {
	bin.Value = roundBits(bin.Value, d.Rounded)
	i, found := slices.BinarySearchFunc(d.Bins, bin.Value,
		func(b Bin, x float64) int { return cmp.Compare(b.Value, x) })
	if found {
		d.Bins[i].Count += bin.Count
		return
	}
	for d.Bins = slices.Insert(d.Bins, i, bin); len(d.Bins) > maxBins; {
		d.round(max(d.Rounded+1, 32))
	}
}

// round drops low bits of all values, and joins the bins that become equal.
func (d *Distribution) round(lowBits uint8) {
	joined := d.Bins[:0]
	for _, bin := range d.Bins {
		bin.Value = roundBits(bin.Value, lowBits)
		if n := len(joined); n > 0 && joined[n-1].Value == bin.Value {
			joined[n-1].Count += bin.Count
		} else {
			joined = append(joined, bin)
		}
	}
	d.Bins, d.Rounded = joined, lowBits
}

// roundBits returns the midpoint of the floats that differ from x only in their lowBits lowest bits. These ranges nest,
// so errors do not add up when a value is rounded again.
func roundBits(x float64, lowBits uint8) float64 {
	if lowBits == 0 || x == 0 {
		return x
	}
	return math.Float64frombits(math.Float64bits(x)>>lowBits<<lowBits | 1<<(lowBits-1))
}

// Statistic returns SampleCount, Sum, Average, Minimum, Maximum, or an extended statistic. ok is false without samples.
// As in AWS, extended statistics are unavailable if the data includes a negative value or a pre-aggregated statistic
// set.
func (d *Distribution) Statistic(name string) (_ float64, ok bool) {
	ok = d.Count > 0
	switch name {
	case "SampleCount":
		return d.Count, ok
	case "Sum":
		return d.Sum, ok
	case "Average":
		return d.Sum / d.Count, ok
	case "Minimum":
		return d.Min, ok
	case "Maximum":
		return d.Max, ok
	}
	if t, valid := parseTrimmed(name); valid && ok && d.Min >= 0 && d.hasValues() {
		return t.of(d)
	}
	percent, valid := percentile(name)
	if !ok || !valid || d.Min < 0 || !d.hasValues() {
		return 0, false
	}
	if percent == 0 {
		return d.Min, true
	}
	seen := 0.0
	for _, bin := range d.Bins {
		if seen += bin.Count; seen*100 >= percent*d.Count && percent < 100 {
			return min(max(bin.Value, d.Min), d.Max), true
		}
	}
	return d.Max, true
}

func percentile(name string) (percent float64, ok bool) {
	digits, ok := strings.CutPrefix(strings.ToLower(name), "p")
	if !ok || len(digits) > 13 || strings.Trim(digits, "0123456789.") != "" {
		return 0, false
	}
	percent, err := strconv.ParseFloat(digits, 64)
	return percent, err == nil && percent <= 100
}

// IsPercentile reports whether a statistic is one of p0 to p100.
func IsPercentile(name string) bool {
	_, ok := percentile(name)
	return ok
}

// The forms of an encoded Distribution.
const (
	formOne  = iota // the value of one sample
	formFull        // all fields
)

func (d *Distribution) appendTo(data []byte) []byte {
	if d.Count == 1 && d.Min == d.Sum && d.Max == d.Sum {
		return appendFloat(append(data, formOne), d.Sum)
	}
	data = append(data, formFull)
	for _, x := range [...]float64{d.Count, d.Sum, d.Min, d.Max} {
		data = appendFloat(data, x)
	}
	data = binary.AppendUvarint(binary.AppendUvarint(data, uint64(d.Rounded)), uint64(len(d.Bins)))
	for _, bin := range d.Bins {
		data = appendFloat(appendFloat(data, bin.Value), bin.Count)
	}
	return data
}

func (r *decoder) distribution() Distribution {
	// The argument of uint is the largest valid value.
	if r.uint(formFull) == formOne {
		return One("", "", r.float()).Data
	}
	d := Distribution{Count: r.float(), Sum: r.float(), Min: r.float(), Max: r.float(), Rounded: uint8(r.uint(63))}
	d.Bins = make([]Bin, r.uint(maxBins))
	for i := range d.Bins {
		d.Bins[i] = Bin{r.float(), r.float()}
	}
	return d
}

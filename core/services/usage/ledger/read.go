package ledger

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math/big"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Usage is one resource's usage of one usage type in a period. Amounts are event counts, or a level (such as stored
// bytes) times seconds.
type Usage struct {
	meter.Resource
	Type       string
	Tags       string // a JSON object, or empty
	Start, End int64
	// Before and After are the month-to-date totals at Start and End; they always differ. Rounding these instead of
	// their difference makes the parts of a month add up to the whole, however it is divided.
	Before, After *big.Int
}

// TagMap returns the tags.
func (u *Usage) TagMap() (tags map[string]string) {
	_ = json.Unmarshal([]byte(u.Tags), &tags) // fails only without tags
	return tags
}

// history holds a resource's daily usage rows (sheets) for one month, keyed by day.
type history struct {
	meter.Resource
	sheets map[int64]*sheet
}

// Read calls found with the usage of an account, or of all accounts if account is empty, sorted by account and
// resource. cuts are the bounds of the periods: ascending whole hours of one month, of which the last may be its end.
// A period is divided further where tags change. found may block, and must not keep its argument.
func (l *Ledger) Read(ctx context.Context, head Head, account string, cuts []int64, found func(*Usage) error) error {
	month := MonthOf(cuts[0], 0)
	if month < head.Expired || cuts[0] > head.Through {
		return nil
	}
	bounds := kv.ScanOptions{Lower: []byte{}, Upper: []byte{0xFF}}
	if account != "" {
		bounds = below(keys.AppendString(nil, account))
	}
	for bounds.Lower != nil {
		var page []history
		err := kv.Read(ctx, l.Store, Shard, func(v kv.View) (err error) {
			page, bounds.Lower, err = readPage(v, head, month, bounds)
			return err
		})
		for i := 0; i < len(page) && err == nil; i++ {
			if err = ctx.Err(); err == nil {
				err = page[i].divide(cuts, found)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readPage joins the sheets and the states of some resources. The bounds and next are keys without their prefixes.
func readPage(v kv.View, head Head, month int64, bounds kv.ScanOptions) (page []history, next []byte, err error) {
	lost, err := readOutages(v)
	if err != nil {
		return nil, nil, err
	}
	open := func(prefix []byte) kv.Iterator {
		return v.Scan(kv.ScanOptions{
			Lower: slices.Concat(prefix, bounds.Lower), Upper: slices.Concat(prefix, bounds.Upper), Expect: pageRows,
		})
	}
	prefix, end := monthKey(sheetPrefix, month), min(head.Through, MonthOf(month, 1))
	sheets, states := open(prefix), open([]byte(statePrefix))
	defer func() { err = errors.Join(err, sheets.Close(), states.Close()) }()
	ofSheet := func() []byte { return sheets.Key()[len(prefix) : len(sheets.Key())-1] }
	ofState := func() []byte { return states.Key()[len(statePrefix):] }
	// States hold the usage that is still accruing. A closed month has all its usage in sheets.
	moreSheets, moreStates := sheets.First(), month >= head.Closed && states.First()
	for size := 0; moreSheets || moreStates; {
		if !moreStates || moreSheets && bytes.Compare(ofSheet(), ofState()) < 0 {
			next = append(next[:0], ofSheet()...)
		} else {
			next = append(next[:0], ofState()...)
		}
		if len(page) == pageRows || size >= pageBytes {
			return page, next, nil
		}
		h := history{sheets: map[int64]*sheet{}}
		if h.Resource, err = decodeResource(next); err != nil {
			return nil, nil, err
		}
		for ; moreSheets && bytes.Equal(ofSheet(), next); moreSheets = sheets.Next() {
			s := new(sheet)
			if err := schema.Decode(sheets.Value(), s); err != nil {
				return nil, nil, err
			}
			h.sheets[dayOfSheet(sheets.Key())], size = s, size+len(sheets.Value())
		}
		if moreStates && bytes.Equal(ofState(), next) {
			var s state
			if err := schema.Decode(states.Value(), &s); err != nil {
				return nil, nil, err
			}
			s.accrue(max(s.Since, month), end, lost[s.Host], func(day int64, usageType string, l line) {
				if h.sheets[day] == nil {
					h.sheets[day] = &sheet{Tags: s.tagsOn(day)}
				}
				h.sheets[day].add(usageType, l)
			})
			size += len(states.Value())
			moreStates = states.Next()
		}
		page = append(page, h)
	}
	return page, nil, nil
}

// divide calls found for each usage type and period.
func (h *history) divide(cuts []int64, found func(*Usage) error) error {
	days := slices.Sorted(maps.Keys(h.sheets))
	var types []string
	for i, day := range days {
		types = slices.AppendSeq(types, maps.Keys(h.sheets[day].Lines))
		at, isCut := slices.BinarySearch(cuts, day)
		// Add a cut where the tags change inside a period.
		if i > 0 && h.sheets[day].Tags != h.sheets[days[i-1]].Tags && !isCut && at > 0 && at < len(cuts) {
			cuts = slices.Insert(slices.Clip(cuts), at, day)
		}
	}
	slices.Sort(types)
	for _, usageType := range slices.Compact(types) {
		sums := h.sumsUpTo(cuts, usageType)
		u := Usage{Resource: h.Resource, Type: usageType}
		for i := 1; i < len(cuts); i++ {
			u.Start, u.End, u.Before, u.After = cuts[i-1], cuts[i], &sums[i-1], &sums[i]
			if u.After.Cmp(u.Before) == 0 {
				continue
			}
			// Use the tags of the last sheet before the period's end.
			later, _ := slices.BinarySearch(days, u.End)
			u.Tags = h.sheets[days[later-1]].Tags
			if err := found(&u); err != nil {
				return err
			}
		}
	}
	return nil
}

// sumsUpTo returns the month-to-date total of a usage type at each time in cuts.
func (h *history) sumsUpTo(cuts []int64, usageType string) []big.Int {
	sums := make([]big.Int, len(cuts))
	var amount, hours, product big.Int
	for day, s := range h.sheets {
		for _, l := range s.Lines[usageType] {
			from := day + l.First*Hour
			end := from + l.Hours*Hour
			for i, _ := slices.BinarySearch(cuts, from+1); i < len(cuts) && from < end; i++ {
				product.Mul(amount.SetInt64(l.Amount), hours.SetInt64((min(end, cuts[i])-from)/Hour))
				sums[i].Add(&sums[i], &product)
				from = cuts[i]
			}
		}
	}
	for i := 1; i < len(sums); i++ {
		sums[i].Add(&sums[i], &sums[i-1])
	}
	return sums
}

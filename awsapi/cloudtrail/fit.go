package cloudtrail

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// ellipsis marks the content that fit omitted, and ellipsisSize is its size in JSON.
const ellipsis, ellipsisSize = "...", len(`"..."`)

// fit shortens a value to at most limit bytes of JSON. limit is at least ellipsisSize. The fields of a structure and
// the items of a list get equal parts of the limit, and what one does not need goes to the others. So an oversized
// value is truncated without affecting smaller siblings.
func fit(value any, limit int) any {
	if encodedSize(value) <= limit {
		return value
	}
	switch v := value.(type) {
	case string:
		return fitText(v, limit)
	case []any:
		if fitAll(v, limit-punctuation(len(v))) {
			return v
		}
	case map[string]any:
		names := slices.Sorted(maps.Keys(v))
		values := make([]any, len(names))
		for i, name := range names {
			values[i], limit = v[name], limit-textSize(name)-len(":")
		}
		if fitAll(values, limit-punctuation(len(v))) {
			for i, name := range names {
				v[name] = values[i]
			}
			return v
		}
	}
	return ellipsis
}

// fitAll shortens values in place, to limit bytes together. It returns false if there are too many for that.
func fitAll(values []any, limit int) bool {
	if limit < len(values)*ellipsisSize {
		return false
	}
	order, sizes := make([]int, len(values)), make([]int, len(values))
	for i, value := range values {
		order[i], sizes[i] = i, encodedSize(value)
	}
	// Smallest first, so that their unused share goes to the larger values.
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(sizes[a], sizes[b]) })
	for done, i := range order {
		if part := limit / (len(order) - done); sizes[i] > part {
			values[i] = fit(values[i], part)
			sizes[i] = encodedSize(values[i])
		}
		limit -= sizes[i]
	}
	return true
}

// fitText removes repeated whitespace from a text, and then as much of its end as is needed.
func fitText(text string, limit int) string {
	if text = strings.Join(strings.Fields(text), " "); textSize(text) <= limit {
		return text
	}
	limit -= ellipsisSize
	for i, r := range text {
		if limit -= runeSize(r); limit < 0 {
			return text[:i] + ellipsis
		}
	}
	return text
}

// encodedSize returns an upper bound on a value's size in JSON.
func encodedSize(value any) (size int) {
	switch v := value.(type) {
	case string:
		return textSize(v)
	case []any:
		for _, item := range v {
			size += encodedSize(item)
		}
		return size + punctuation(len(v))
	case map[string]any:
		for name, member := range v {
			size += textSize(name) + len(":") + encodedSize(member)
		}
		return size + punctuation(len(v))
	}
	text, _ := json.Marshal(value) // the log reports a value that cannot be encoded
	return len(text)
}

// punctuation returns the bytes of the brackets and commas for n fields or items.
func punctuation(n int) int { return 1 + max(n, 1) }

func textSize(text string) int {
	size := len(`""`)
	for _, r := range text {
		size += runeSize(r)
	}
	return size
}

func runeSize(r rune) int {
	switch {
	case r == '"', r == '\\', r == '\n', r == '\r', r == '\t':
		return len(`\n`)
	case r < ' ', r == utf8.RuneError, r == '\u2028', r == '\u2029':
		return len(`\u0000`)
	}
	return utf8.RuneLen(r)
}

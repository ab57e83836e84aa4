package s3select

import (
	"strings"
	"unicode/utf8"
)

// pattern is a LIKE pattern: a list of segments separated by %. A segment without _ is found in time linear in the
// input. A segment with _ may take the product of both lengths, which is charged to the query's budget.
type pattern struct {
	source string
	escape rune
	texts  []likeText
}

// likeText is a pattern segment, which consists of literal characters and _ wildcards.
type likeText struct {
	literal string // when there is no _
	items   []likeItem
}

// likeItem is one character of a segment.
type likeItem struct {
	r   rune
	any bool // the _ wildcard
}

func parsePattern(source string, escape rune) (*pattern, error) {
	p := &pattern{source: source, escape: escape}
	var text []likeItem
	// end closes the current segment, storing it as a plain string unless it contains _.
	end := func() {
		t := likeText{items: text}
		var b strings.Builder
		for _, i := range text {
			if i.any {
				p.texts, text = append(p.texts, t), nil
				return
			}
			b.WriteRune(i.r)
		}
		p.texts, text = append(p.texts, likeText{literal: b.String()}), text[:0]
	}
	escaped := false
	for _, r := range source {
		switch {
		case escaped:
			text, escaped = append(text, likeItem{r: r}), false
		case r == escape:
			escaped = true
		case r == '%':
			end()
		default:
			text = append(text, likeItem{r: r, any: r == '_'})
		}
	}
	if escaped {
		return nil, fail("LikeInvalidInputs", "The pattern of LIKE ends with its escape")
	}
	end()
	return p, nil
}

// match reports whether all of s matches: s must begin with the first segment, end with the last segment, and contain
// the others in order. match gives up when spend returns false.
func (p *pattern) match(s string, spend func(int) bool) bool {
	spend(len(s)/8 + len(p.texts))
	first, last := p.texts[0], p.texts[len(p.texts)-1]
	n := first.prefix(s, spend)
	if n < 0 {
		return false
	}
	s = s[n:]
	if len(p.texts) == 1 {
		return s == ""
	}
	if n = last.suffix(s, spend); n < 0 {
		return false
	}
	s = s[:len(s)-n]
	for _, t := range p.texts[1 : len(p.texts)-1] {
		end := t.find(s, spend)
		if end < 0 {
			return false
		}
		s = s[end:]
	}
	return true
}

// prefix returns how many bytes at the beginning of s match, or -1.
func (t *likeText) prefix(s string, spend func(int) bool) int {
	if t.items == nil {
		if strings.HasPrefix(s, t.literal) {
			return len(t.literal)
		}
		return -1
	}
	at := 0
	for i, item := range t.items {
		r, n := utf8.DecodeRuneInString(s[at:])
		if n == 0 || !item.any && item.r != r {
			spend(i + 1)
			return -1
		}
		at += n
	}
	spend(len(t.items))
	return at
}

// suffix returns how many bytes at the end of s match, or -1.
func (t *likeText) suffix(s string, spend func(int) bool) int {
	if t.items == nil {
		if strings.HasSuffix(s, t.literal) {
			return len(t.literal)
		}
		return -1
	}
	at := len(s)
	for range t.items {
		_, n := utf8.DecodeLastRuneInString(s[:at])
		if n == 0 {
			return -1
		}
		at -= n
	}
	if t.prefix(s[at:], spend) != len(s)-at {
		return -1
	}
	return len(s) - at
}

// find returns the end of the first match in s, or -1.
func (t *likeText) find(s string, spend func(int) bool) int {
	if t.items == nil {
		if i := strings.Index(s, t.literal); i >= 0 {
			return i + len(t.literal)
		}
		return -1
	}
	for at := 0; at <= len(s) && spend(1); {
		if n := t.prefix(s[at:], spend); n >= 0 {
			return at + n
		}
		_, n := utf8.DecodeRuneInString(s[at:])
		at += max(n, 1)
	}
	return -1
}

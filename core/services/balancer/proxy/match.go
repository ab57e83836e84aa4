package proxy

import (
	"slices"
	"strings"
)

// The wildcards of a compiled pattern. Its other elements are bytes.
const anyBytes, anyByte = -1, -2

// match reports whether text matches a pattern in which * stands for any bytes and ? for any byte, unless a backslash
// precedes them. With fold, the case of ASCII letters is ignored. Each segment between two stars matches at its
// earliest position, so no part of text is searched twice.
func match(pattern, text string, fold bool) bool {
	p := make([]int16, 0, 128)
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case strings.HasPrefix(pattern[i:], `\*`), strings.HasPrefix(pattern[i:], `\?`):
			i++
			p = append(p, int16(pattern[i]))
		case c == '*':
			p = append(p, anyBytes)
		case c == '?':
			p = append(p, anyByte)
		default:
			p = append(p, int16(c))
		}
	}
	star := slices.Index(p, anyBytes)
	if star < 0 {
		return len(p) == len(text) && begins(text, p, fold)
	}
	if !begins(text, p[:star], fold) {
		return false
	}
	// Each iteration consumes the segment just matched and its star. The last segment must match the end of text.
	for end := star; end >= 0; end = find(text, p[:star], fold) {
		p, text = p[star+1:], text[end:]
		if star = slices.Index(p, anyBytes); star < 0 {
			return begins(text[max(0, len(text)-len(p)):], p, fold)
		}
	}
	return false
}

// otherCase returns the other case of an ASCII letter if fold is set, and otherwise c.
func otherCase(c int16, fold bool) int16 {
	if lower := c | 0x20; fold && lower >= 'a' && lower <= 'z' {
		return c ^ 0x20
	}
	return c
}

// begins reports whether text begins with piece, a pattern segment without stars.
func begins(text string, piece []int16, fold bool) bool {
	if len(piece) > len(text) {
		return false
	}
	for i, want := range piece {
		if have := int16(text[i]); want != anyByte && want != have && otherCase(want, fold) != have {
			return false
		}
	}
	return true
}

// find returns the end of the first substring in text that matches a piece without stars, or -1. It is the shift-and
// algorithm: bit i of the state indicates that the text so far ends with piece[:i+1]. The state has a bit for each of
// the 128 bytes that a value may have.
func find(text string, piece []int16, fold bool) int {
	if len(piece) == 0 {
		return 0
	}
	if len(piece) > len(text) {
		return -1
	}
	var masks [256][2]uint64
	var wild, last [2]uint64
	for i, c := range piece {
		bit := uint64(1) << (i % 64)
		if c == anyByte {
			wild[i/64] |= bit
		} else {
			masks[c][i/64] |= bit
			masks[otherCase(c, fold)][i/64] |= bit
		}
	}
	last[(len(piece)-1)/64] = 1 << ((len(piece) - 1) % 64)
	var low, high uint64
	for i := range len(text) {
		mask := &masks[text[i]]
		low, high = (low<<1|1)&(mask[0]|wild[0]), (high<<1|low>>63)&(mask[1]|wild[1])
		if low&last[0]|high&last[1] != 0 {
			return i + 1
		}
	}
	return -1
}

package policy

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// pattern is text with wildcards. Each element is a character or one of wildMany and wildOne.
type pattern []rune

// The wildcards are not Unicode characters, so an escaped or substituted '*' is never mistaken for a wildcard.
const (
	wildMany rune = -1 // any number of characters
	wildOne  rune = -2 // exactly one character
)

// compile returns s as a pattern, with '*' and '?' as wildcards.
func compile(s string) pattern {
	p := make(pattern, 0, len(s))
	for _, r := range s {
		p = appendWild(p, r)
	}
	return p
}

func appendWild(p pattern, r rune) pattern {
	switch r {
	case '*':
		return append(p, wildMany)
	case '?':
		return append(p, wildOne)
	}
	return append(p, r)
}

// match reports whether p matches s. Each segment between two stars matches at its earliest position, so no part of s
// is searched twice.
func (p pattern) match(s string) bool {
	text, star := []rune(s), slices.Index(p, wildMany)
	if star < 0 {
		return len(p) == len(text) && p.begins(text)
	}
	if !p[:star].begins(text) {
		return false
	}
	// end is where the previous segment's match ends. The last segment must match the end of the text.
	for end := star; end >= 0; end = p[:star].find(text) {
		p, text = p[star+1:], text[end:]
		if star = slices.Index(p, wildMany); star < 0 {
			return p.begins(text[max(0, len(text)-len(p)):])
		}
	}
	return false
}

// begins reports whether text begins with p, which has no star.
func (p pattern) begins(text []rune) bool {
	return len(p) <= len(text) &&
		slices.EqualFunc(p, text[:len(p)], func(want, have rune) bool { return want == have || want == wildOne })
}

// find returns the end of the first substring in text that matches p, which has no star, or -1. It is the shift-and
// algorithm: bit i of the state indicates that the text so far ends with p[:i+1]. Each character of text costs one step
// per 64 elements of p.
func (p pattern) find(text []rune) int {
	if len(p) <= 16 || len(p) > len(text) { // not worth the masks
		for i := 0; i+len(p) <= len(text); i++ {
			if p.begins(text[i:]) {
				return i + len(p)
			}
		}
		return -1
	}
	words := (len(p) + 63) / 64
	state, wild := make([]uint64, words), make([]uint64, words)
	masks := map[rune][]uint64{wildOne: wild}
	for i, r := range p {
		if masks[r] == nil {
			masks[r] = make([]uint64, words)
		}
		masks[r][i/64] |= 1 << (i % 64)
	}
	for i, r := range text {
		mask, carry := masks[r], uint64(1)
		if mask == nil {
			mask = wild
		}
		for w, bits := range state {
			state[w], carry = (bits<<1|carry)&(mask[w]|wild[w]), bits>>63
		}
		if state[words-1]>>((len(p)-1)%64) != 0 {
			return i + 1
		}
	}
	return -1
}

// Matches reports whether text matches pat, in which * and ? are wildcards. Without a ? it does not allocate.
func Matches(pat, text string) bool {
	if strings.IndexByte(pat, '?') >= 0 {
		return compile(pat).match(text)
	}
	piece, pat, star := strings.Cut(pat, "*")
	if !star {
		return text == piece
	}
	text, ok := strings.CutPrefix(text, piece)
	for ok {
		if piece, pat, star = strings.Cut(pat, "*"); !star {
			return strings.HasSuffix(text, piece)
		}
		_, text, ok = strings.Cut(text, piece)
	}
	return false
}

// literalPrefix returns the length of the plain ASCII text that all patterns begin with. It is 0 if any pattern may
// contain a variable.
func literalPrefix(patterns []string) (n int) {
	for i, p := range patterns {
		if strings.Contains(p, "$") {
			return 0
		}
		end := 0
		for end < len(p) && (i == 0 || end < n) && p[end] == patterns[0][end] && p[end] != '*' && p[end] != '?' &&
			p[end] < utf8.RuneSelf {
			end++
		}
		n = end
	}
	return n
}

func matchesAction(pat, text string) bool {
	ok, _ := matchAction(pat, text)
	return ok
}

// matchAction is like Matches, but ignores the case of ASCII letters. It can afford to backtrack, because the action
// names are short.
func matchAction(pat, text string) (ok bool, steps int) {
	if text == pat {
		return true, 1
	}
	// star is the position of the last * in pat, and mark is where its match ends in text so far.
	pi, ti, star, mark := 0, 0, -1, 0
	for steps = 1; ti < len(text); steps++ {
		switch more := pi < len(pat); {
		case more && pat[pi] == '*':
			if pi == len(pat)-1 {
				return true, steps
			}
			star, mark = pi, ti
			pi++
		case more && (pat[pi] == text[ti] || lower(pat[pi]) == lower(text[ti])):
			pi, ti = pi+1, ti+1
		case more && pat[pi] == '?':
			_, n := utf8.DecodeRuneInString(text[ti:])
			pi, ti = pi+1, ti+n
		case star >= 0:
			_, n := utf8.DecodeRuneInString(text[mark:])
			mark += n
			pi, ti = star+1, mark
		default:
			return false, steps
		}
	}
	return strings.TrimLeft(pat[pi:], "*") == "", steps
}

func lower(c byte) byte {
	if c >= 'A' && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

// matchSegments compares an ARN pattern with an ARN part by part, as IAM's Arn operators do: a wildcard matches only
// within one of the six parts.
func (p pattern) matchSegments(arn string) bool {
	have := strings.SplitN(arn, ":", arnParts)
	if len(have) != arnParts {
		return false
	}
	for i, part := range have {
		end := len(p)
		if i < arnParts-1 {
			end = slices.Index(p, ':')
			if end < 0 {
				return false
			}
		}
		if !p[:end].match(part) {
			return false
		}
		if i < arnParts-1 {
			p = p[end+1:]
		}
	}
	return true
}

const arnParts = 6 // arn:partition:service:region:account:resource

// appliesTo reports whether the statement's Principal or NotPrincipal element includes p.
func (s *Statement) appliesTo(p *Principal) bool {
	switch {
	case !s.NotPrincipal:
		return s.Principal.matches(p)
	case s.Effect == Deny:
		return p.Bounded || !s.Principal.exempts(p) // as IAM documents, nobody with a boundary is exempt
	}
	// For an Allow, an account in NotPrincipal excludes all of its principals.
	any := *p
	any.Itself = false
	return !s.Principal.matches(&any)
}

// exempts reports whether NotPrincipal excludes p from a deny. An account in NotPrincipal excludes only the account's
// root, not its users. To deny all principals except one user, a policy lists both the user and its account; the other
// users of the account are then denied. Source: IAM User Guide, NotPrincipal, "Specify NotPrincipal with Deny".
func (ps *PrincipalSet) exempts(p *Principal) bool {
	if p.Root || p.Anonymous || p.Service != "" || ps.Any {
		return ps.matches(p)
	}
	return slices.ContainsFunc(ps.AWS, func(a string) bool { return a == p.ARN || p.RoleARN != "" && a == p.RoleARN })
}

// matches reports whether p is in the set.
func (ps *PrincipalSet) matches(p *Principal) bool {
	if ps.Any {
		return true
	}
	if p.Service != "" {
		return ps.namesService(p.Service) || slices.Contains(ps.Service, "*")
	}
	if p.Provider != "" {
		return slices.Contains(ps.Federated, p.Provider)
	}
	if p.Anonymous {
		return false
	}
	for _, a := range ps.AWS {
		switch {
		case a == p.ARN, p.RoleARN != "" && a == p.RoleARN:
			return true
		case !p.Itself && (a == p.AccountID || isAccountRoot(a, p.AccountID)):
			return true
		}
	}
	for _, c := range ps.Canonical {
		if !p.Itself && c == p.CanonicalID {
			return true
		}
	}
	return false
}

// isAccountRoot reports whether arn is arn:PARTITION:iam::ACCOUNT:root, which means every principal of the account.
func isAccountRoot(arn, account string) bool {
	parts := strings.SplitN(arn, ":", 6)
	return len(parts) == 6 && parts[0] == "arn" && parts[2] == "iam" && parts[4] == account && parts[5] == "root"
}

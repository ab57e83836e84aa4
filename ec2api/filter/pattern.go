package filter

// pattern is a value of a filter: plain text, or text with wildcards.
type pattern struct {
	plain string
	wild  []token // nil for plain text
}

type token struct {
	r    rune
	kind byte // 0 for r itself, '?' for any character, '*' for any number of characters
}

// wildcards are the characters with a special meaning.
const wildcards = `*?\`

func compile(s string) pattern {
	if Plain(s) {
		return pattern{plain: s}
	}
	p := pattern{wild: []token{}}
	escaped := false
	for _, r := range s {
		switch {
		case escaped:
			p.wild = append(p.wild, token{r: r})
			escaped = false
		case r == '\\':
			escaped = true
		case r == '*':
			// Collapse consecutive stars.
			if n := len(p.wild); n == 0 || p.wild[n-1].kind != '*' {
				p.wild = append(p.wild, token{kind: '*'})
			}
		case r == '?':
			p.wild = append(p.wild, token{kind: '?'})
		default:
			p.wild = append(p.wild, token{r: r})
		}
	}
	// A trailing backslash is literal.
	if escaped {
		p.wild = append(p.wild, token{r: '\\'})
	}
	return p
}

// match reports whether s matches the pattern. After a mismatch it only retries from the last star, so the time is at
// most the length of s times the length of the pattern. match adds its work to steps.
func (p *pattern) match(s string, steps *int) bool {
	*steps++
	if p.wild == nil {
		return p.plain == s
	}
	text := []rune(s)
	// Charge for the conversion to runes.
	*steps += len(s) / 4
	t, w := 0, 0
	// star is the index of the last * seen, or -1. mark is where the text that it consumes ends.
	star, mark := -1, 0
	for ; t < len(text) && *steps <= maxSteps; *steps++ {
		switch {
		case w < len(p.wild) && p.wild[w].kind == '*':
			star, mark = w, t
			w++
		case w < len(p.wild) && (p.wild[w].kind == '?' || p.wild[w].kind == 0 && p.wild[w].r == text[t]):
			t++
			w++
		case star >= 0:
			mark++
			t, w = mark, star+1
		default:
			return false
		}
	}
	for w < len(p.wild) && p.wild[w].kind == '*' {
		w++
	}
	return w == len(p.wild)
}

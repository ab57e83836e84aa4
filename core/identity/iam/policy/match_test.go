package policy_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// The patterns are derived from the texts, so that long patterns match too.
func TestWildcardsAgreeWithRegexp(t *testing.T) {
	r, letters, hits := rand.New(rand.NewPCG(1, 2)), []string{"a", "a", "b", "ü"}, 0
	const cases = 3000
	for i := range cases {
		var pat, text string
		size := []int{4, 12, 300}[i%3]
		for range r.IntN(size) {
			letter := letters[r.IntN(len(letters))]
			text += letter
			switch r.IntN(size/2 + 6) {
			case 0, 1:
				pat, text = pat+"*", text+text[strings.LastIndexByte(text, 'b')+1:]
			case 2:
				pat += "*" + letter
			case 3:
				pat += []string{"?", letter}[i%2]
			case 4:
				pat += []string{"", "b", "ab"}[r.IntN(3)]
			default:
				pat += letter
			}
		}
		want := regexp.MustCompile("^" + strings.NewReplacer("*", ".*", "?", ".").Replace(pat) + "$").MatchString(text)
		if policy.Matches(pat, text) != want {
			t.Fatalf("%q and %q: want %t", pat, text, want)
		}
		if want {
			hits++
		}
	}
	if hits < cases/5 || hits > cases*9/10 {
		t.Errorf("%d of %d cases match", hits, cases)
	}
}

// BenchmarkLongWildcards uses patterns that almost match at every position of a long text.
func BenchmarkLongWildcards(b *testing.B) {
	text := strings.Repeat("a", 16000)
	for name, pat := range map[string]string{
		"end": "*" + text[:8000] + "b", "middle": "*" + text[:8000] + "b*",
		"marks": "*" + strings.Repeat("a?", 4000) + "b*",
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				policy.Matches(pat, text)
			}
		})
	}
}

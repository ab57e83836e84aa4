package hostedzone

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/miekg/dns"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Name is a domain name as Route 53 shows it: in lower case, with a final dot, and with an octal escape for each byte
// other than letters, digits, hyphens and underscores. So each dot ends a label.
type Name string

const wildcard = `\052.`

// ParseName normalizes a domain name from an API request, and reports whether it is valid.
func ParseName(text string) (Name, bool) {
	if strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", false
	}
	return fromZoneFile(decimalEscapes(text))
}

// fromZoneFile is like ParseName for zone file syntax, which uses decimal escapes (RFC 1035).
func fromZoneFile(text string) (Name, bool) {
	const maxLength = 255
	var wire [maxLength + 1]byte
	if n, err := dns.PackDomainName(dns.Fqdn(text), wire[:], 0, nil, false); err != nil || n > maxLength {
		return "", false
	}
	var name []byte
	// The wire format is a sequence of length-prefixed labels, ending with a zero length.
	for rest := wire[:]; rest[0] != 0; rest = rest[1+rest[0]:] {
		for _, c := range rest[1 : 1+rest[0]] {
			switch {
			case c >= 'A' && c <= 'Z':
				name = append(name, c-'A'+'a')
			case c >= 'a' && c <= 'z', c >= '0' && c <= '9', c == '-', c == '_':
				name = append(name, c)
			default:
				name = fmt.Appendf(name, `\%03o`, c)
			}
		}
		name = append(name, '.')
	}
	return Name(name), name != nil
}

var escape = regexp.MustCompile(`\\([0-3][0-7][0-7]|.)`)

// decimalEscapes replaces the octal escapes of Route 53 by those of RFC 1035.
func decimalEscapes(text string) string {
	return escape.ReplaceAllStringFunc(text, func(found string) string {
		if n, err := strconv.ParseUint(found[1:], 8, 8); err == nil && len(found) == 4 {
			return fmt.Sprintf(`\%03d`, n)
		}
		return found
	})
}

// Bare returns the name without its final dot.
func (n Name) Bare() string { return strings.TrimSuffix(string(n), ".") }

// parent returns the name without its first label. The parent of a top-level domain is empty.
func (n Name) parent() Name { return n[strings.IndexByte(string(n), '.')+1:] }

func (n Name) within(domain Name) bool { return strings.HasSuffix("."+string(n), "."+string(domain)) }

// Reversed returns the text by which Route 53 sorts names: "com.example.www.".
func (n Name) Reversed() string {
	labels := strings.Split(n.Bare(), ".")
	slices.Reverse(labels)
	return strings.Join(labels, ".") + "."
}

var quoted = regexp.MustCompile(`"(\\.|[^"\\])*"`)

// checkValue returns an error unless value is valid RDATA for exactly one record of the given type.
func checkValue(kind, value string) error {
	problem := func(what string) error {
		return badBatch("Invalid Resource Record: 'FATAL problem: %s encountered with '%s''", what, errs.Clip(value))
	}
	// unquoted is the text outside quotation marks, with each escape reduced to one harmless character.
	unquoted := escape.ReplaceAllString(quoted.ReplaceAllString(value, ""), "x")
	if (kind == "TXT" || kind == "SPF") && strings.TrimSpace(unquoted) != "" {
		return problem("InvalidCharacterString (Value should be enclosed in quotation marks)")
	}
	for _, text := range quoted.FindAllString(value, -1) {
		if len(escape.ReplaceAllString(text, "x")) > 255+len(`""`) {
			return problem("CharacterStringTooLong (Value is too long)")
		}
	}
	// parseValue uses a zone file parser, so reject comments, extra lines and hexadecimal RDATA first.
	if bare := strings.TrimSpace(value); bare != "" && !strings.HasPrefix(bare, `\#`) &&
		!strings.ContainsAny(unquoted, `;()"`) && !strings.ContainsFunc(value, unicode.IsControl) {
		if rr, err := parseValue(kind, value); err == nil {
			if _, err := (&dns.Msg{Ns: []dns.RR{rr}}).Pack(); err == nil {
				return nil
			}
		}
	}
	if kind == "A" {
		return problem("ARRDATAIllegalIPv4Address (Value is not a valid IPv4 address)")
	}
	return problem("InvalidRRData (Value is not valid for the type " + kind + ")")
}

func parseValue(kind, value string) (dns.RR, error) {
	return dns.NewRR(". 0 IN " + kind + " " + decimalEscapes(value))
}

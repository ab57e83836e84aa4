package pattern

import "testing"

const (
	access = `10.0.0.1 - frank [10/Oct/2000:13:25:15 -0700] "GET /index.html HTTP/1.0" 404 1534`
	object = `INFO {"user":{"id":1,"mail":"jo@shop.test"},"acts":["GET","PUT"],"a.b":true,"none":null}`
)

func TestPatterns(t *testing.T) {
	for _, c := range []struct {
		text         string
		hits, misses []string
	}{
		{"ERROR:1", []string{``, `" "`, `ERR :1`, `?WARN ?ERROR`, `ERROR -"2"`, `?WARN ERROR`, `%^E.+:\d$%`},
			[]string{`error`, `ERROR -1`, `?a ?b`, `"ERROR 1"`, `%^R%`, `{$.a NOT EXISTS}`, `[a, b]`}},
		{access, []string{`[]`, `[ip, id, user, at, request = "GET *html*", status = 4*, bytes >= 1534]`,
			`[..., status = 200 || status = 404, bytes]`, `[ip = %^10\.%, ...]`, `[ip != 11.*, rest = *1534]`},
			[]string{`[..., bytes < 1534]`, `[a, b, c, d, e, f, g, h]`, `[ip > 1, ...]`}},
		{object, []string{`{ $.user.id = 1.0 }`, `{($.x = 2 || $.acts[1] = "PUT") && $.user.mail = *@shop.test}`,
			`{$.acts[*] = %^P%}`, `{$.user.* = 1}`, `{$.['a.b'] IS TRUE}`, `{$.none IS NULL}`, `{$.x NOT EXISTS}`},
			[]string{`{$.x != 1}`, `{$.user = *}`, `{$.acts[2] = *}`, `{$.x IS NULL}`, `{$.acts IS TRUE}`}},
	} {
		for i, text := range append(c.hits, c.misses...) {
			if p, err := Parse(text); err != nil || p.Match(&Message{Text: c.text}) != (i < len(c.hits)) {
				t.Errorf("%s on %s: error %v, want the result %t", text, c.text, err, i < len(c.hits))
			}
		}
	}
	for _, text := range []string{`"a`, `%a`, `%[%`, `%a{999}%`, `%a% %b% %c%`, `{}`, `{$.a}`, `{$.a > b}`, `{$.a=1} x`,
		`[a, a]`, `[..., a, ...]`, `[a=1 || b=2]`, `[a,`} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}

func FuzzPattern(f *testing.F) {
	f.Add(`[a, ..., b > 1 && (a = "1*")]`, "$b", access)
	f.Add(`{$.acts[*] = %G%}`, "$.user.id", object)
	f.Fuzz(func(_ *testing.T, text, reference, message string) {
		m := &Message{Text: message}
		if p, err := Parse(text); err == nil && p.Match(m) {
			p.Fields(m)
			if field := p.Field(reference); field != nil {
				field(m)
			}
		}
	})
}

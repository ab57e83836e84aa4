package proxy

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const (
	groupCookie = "AWSALBTG"
	maxEntries  = 8
	week        = 7 * 24 * 3600 // seconds
)

// stickyCookie is the value of a stickiness cookie: the targets or groups of a client, the latest first. There are
// several, because the rules may lead one client to several groups. The value needs no secret, and so works on any
// host: a client cannot forge a token, and extending the expiry gains nothing that another request would not.
type stickyCookie []entry

type entry struct {
	token string
	until int64 // Unix time; 0 means no end
}

func (e entry) valid(now time.Time) bool { return e.until == 0 || now.Unix() <= e.until }

func readStickyCookie(r *http.Request, name string) (j stickyCookie) {
	// Prefer the plain cookie. Cross-site requests carry only its CORS copy.
	c, err := r.Cookie(name + "CORS")
	if plain, missing := r.Cookie(name); missing == nil {
		c = plain
	} else if err != nil {
		return nil
	}
	for text := range strings.SplitSeq(c.Value, "_") {
		token, end, _ := strings.Cut(text, ".")
		if until, err := strconv.ParseInt(end, 36, 64); err == nil && len(token) < 32 && len(j) < maxEntries {
			j = append(j, entry{token, until})
		}
	}
	return j
}

// targetCookie returns the name of the cookie that names targets.
func (x *exchange) targetCookie() string {
	if x.classic() {
		return "AWSELB"
	}
	return either(x.backend.Stickiness.Type == balancer.AppCookie, "AWSALBAPP-0", "AWSALB")
}

// stick adds the load balancer's stickiness cookies to a response.
func (x *exchange) stick(response *http.Response) {
	if seconds := x.rule.Action.StickySeconds; seconds > 0 {
		// The time is not extended, or a busy client would never leave a group whose weight has become 0.
		if !slices.ContainsFunc(readStickyCookie(x.request, groupCookie), func(e entry) bool {
			return e.token == x.pool.token && e.valid(x.began)
		}) {
			x.setCookie(response, groupCookie, x.pool.token, seconds)
		}
	}
	s, name := &x.backend.Stickiness, x.targetCookie()
	if !s.Enabled {
		return
	}
	if s.Type != balancer.AppCookie {
		x.setCookie(response, name, x.target.key, s.Seconds)
		return
	}
	// Application-based stickiness begins when the target sets its cookie. AppSeconds, if set, overrides that cookie's
	// lifetime.
	for _, c := range response.Cookies() {
		if c.Name != s.Cookie && s.Cookie != "*" {
			continue
		}
		seconds := c.MaxAge
		if seconds == 0 && !c.Expires.IsZero() {
			seconds = either(c.Expires.After(x.began), 1+int(c.Expires.Sub(x.began).Seconds()), -1)
		}
		x.setCookie(response, name, x.target.key, either(seconds >= 0 && s.AppSeconds > 0, s.AppSeconds, seconds))
		return
	}
	// A client whose target has failed stays with the new one.
	if j := readStickyCookie(x.request, name); x.pool.find(j, x.began) != x.target &&
		slices.ContainsFunc(j, func(e entry) bool { return e.valid(x.began) }) {
		x.setCookie(response, name, x.target.key, s.AppSeconds)
	}
}

// setCookie puts a token first in a cookie. seconds is 0 for a session cookie, and negative to expire the token.
func (x *exchange) setCookie(response *http.Response, name, token string, seconds int) {
	j := slices.DeleteFunc(readStickyCookie(x.request, name),
		func(e entry) bool { return e.token == token || !e.valid(x.began) })
	j = slices.Insert(j, 0, entry{token, either(seconds == 0, 0, x.began.Unix()+int64(seconds))})
	var parts []string
	for _, e := range j[:min(len(j), maxEntries)] {
		parts = append(parts, e.token+"."+strconv.FormatInt(e.until, 36))
	}
	c := http.Cookie{Name: name, Value: strings.Join(parts, "_"), Path: "/", MaxAge: either(x.classic(), seconds, week)}
	response.Header.Add("Set-Cookie", c.String())
	if x.tls != nil { // browsers send only such a cookie with requests from other sites
		c.Name, c.SameSite, c.Secure = name+"CORS", http.SameSiteNoneMode, true
		response.Header.Add("Set-Cookie", c.String())
	}
}

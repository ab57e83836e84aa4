package sigv4

import (
	"strings"
	"time"
)

// Parse finds the signature of r and checks its form and its time. An unsigned request gives an Auth whose
// Scheme is Anonymous. Errors are *Error.
func (v *Verifier) Parse(r *Request) (Auth, error) {
	// An empty Authorization header is how some clients spell an unsigned request.
	header, _ := r.header("authorization")
	header = strings.Trim(header, " \t")
	query := v.queryScheme(r)
	if header != "" && query != Anonymous {
		return Auth{}, severalMechanisms()
	}
	var a Auth
	var e *Error
	switch {
	case header != "":
		e = v.parseHeader(r, &a, header)
	case query == V4Presigned:
		e = v.parsePresignedV4(r, &a)
	case query == V2Presigned:
		e = v.parsePresignedV2(r, &a)
	case query == V2Query:
		e = v.parseQueryV2(r, &a)
	}
	if e != nil {
		return Auth{}, e
	}
	return a, nil
}

// queryScheme describes which kind of signature the query (or the form of a Query API request) carries. A request with
// both kinds is reported by parsePresignedV4.
func (v *Verifier) queryScheme(r *Request) Scheme {
	if v.cfg.Protocol == Query && (r.hasParam("SignatureVersion") || strings.Contains(r.Form, "SignatureVersion=")) {
		return V2Query
	}
	if len(r.Query) == 0 {
		return Anonymous
	}
	if r.hasParam("X-Amz-Algorithm") || r.hasParam("X-Amz-Signature") || r.hasParam("X-Amz-Credential") {
		return V4Presigned
	}
	if v.cfg.Protocol == S3 && (r.hasParam("AWSAccessKeyId") || r.hasParam("Signature")) {
		return V2Presigned
	}
	return Anonymous
}

func (v *Verifier) parseHeader(r *Request, a *Auth, header string) *Error {
	n := 0
	for i := range r.Headers {
		if equalLower(r.Headers[i].Name, "authorization") {
			n++
		}
	}
	if n > 1 {
		return severalMechanisms()
	}
	name, rest, _ := strings.Cut(header, " ")
	switch name {
	case algorithmV4:
		return v.parseHeaderV4(r, a, rest)
	case algorithmV4a:
		return unsupportedV4a()
	case "AWS":
		if v.cfg.Protocol == S3 {
			return v.parseHeaderV2(r, a, rest)
		}
	}
	return refuse(InvalidArgument, "Unsupported Authorization Type").
		with("ArgumentName", "Authorization").with("ArgumentValue", clip(header))
}

func unsupportedV4a() *Error {
	return refuse(NotImplemented, "A header you provided implies functionality that is not implemented: "+
		"signatures with AWS4-ECDSA-P256-SHA256 (SigV4a); sign with AWS4-HMAC-SHA256")
}

func (v *Verifier) refuseV2() *Error {
	if !v.cfg.DisableV2 {
		return nil
	}
	return refuse(InvalidRequest,
		"The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.")
}

// dateLayouts are the forms of a Date or x-amz-date header.
var dateLayouts = [...]string{
	timeFormat,
	time.RFC1123,
	time.RFC1123Z,
	time.RFC3339,
	time.RFC850,
	time.ANSIC,
	"Mon, _2 Jan 2006 15:04:05 MST",
	"Mon, _2 Jan 2006 15:04:05 -0700",
}

// requestTime reads the time of a request from x-amz-date, or else from Date. A header that is present but malformed is
// an error; there is no fallback to the other header.
func requestTime(r *Request) (t time.Time, sent string, ok bool) {
	sent, found := r.header("x-amz-date")
	if !found {
		sent, _ = r.header("date")
	}
	t, ok = parseDate(sent)
	return t, sent, ok
}

func parseDate(s string) (time.Time, bool) {
	// Fast path for the ISO 8601 basic format, 20130524T000000Z.
	if len(s) == len(timeFormat) && s[8] == 'T' {
		return parseBasic(s)
	}
	for _, layout := range &dateLayouts {
		// The time zone of an RFC 1123 date is always GMT in HTTP. Any other zone would be parsed as UTC and give a
		// wrong time.
		if t, err := time.Parse(layout, s); err == nil {
			return t.UTC(), t.Unix() >= 0
		}
	}
	return time.Time{}, false
}

// parseBasic is equivalent to time.Parse(timeFormat, s) at a tenth of the cost, which every request pays.
func parseBasic(s string) (time.Time, bool) {
	ok := s[8] == 'T' && s[15] == 'Z'
	two := func(i int) int {
		a, b := s[i]-'0', s[i+1]-'0'
		ok = ok && a <= 9 && b <= 9
		return int(a)*10 + int(b)
	}
	year, month, day := two(0)*100+two(2), two(4), two(6)
	hour, minute, second := two(9), two(11), two(13)
	if !ok || hour > 23 || minute > 59 || second > 59 {
		return time.Time{}, false
	}
	t := time.Date(year, time.Month(month), day, hour, minute, second, 0, time.UTC)
	// A day that the month does not have would roll over into the next month.
	return t, t.Month() == time.Month(month) && t.Day() == day
}

func tooSkewed(t, now time.Time) bool {
	d := now.Sub(t)
	return d > MaxSkew || d < -MaxSkew
}

func clip(s string) string {
	if len(s) > 128 {
		s = s[:128]
	}
	return strings.Clone(s)
}

package sigv4

import (
	"strconv"
	"strings"
	"time"
)

const (
	wantCredential = `expecting "<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request".`
	missingParams  = "Query-string authentication version 4 requires the X-Amz-Algorithm, X-Amz-Credential, " +
		"X-Amz-Signature, " +
		"X-Amz-Date, X-Amz-SignedHeaders, and X-Amz-Expires parameters."
)

// splitHeaderV4 splits "Credential=…, SignedHeaders=…, Signature=…", which follows the algorithm. On error, it still
// returns the credential if that precedes the malformed component.
func splitHeaderV4(rest string) (credential, signedHeaders, signature string, _ *Error) {
	for rest != "" {
		var item string
		item, rest, _ = strings.Cut(rest, ",")
		item = strings.Trim(item, " \t")
		switch name, value, found := strings.Cut(item, "="); {
		case item == "":
		case found && name == "Credential" && credential == "":
			credential = value
		case found && name == "SignedHeaders" && signedHeaders == "":
			signedHeaders = value
		case found && name == "Signature" && signature == "":
			signature = value
		default:
			return credential, "", "", malformedHeader("the authorization component %q is malformed.", clip(item))
		}
	}
	return credential, signedHeaders, signature, nil
}

// parseHeaderV4 parses what follows the algorithm in the Authorization header.
func (v *Verifier) parseHeaderV4(r *Request, a *Auth, rest string) *Error {
	credential, signedHeaders, signature, e := splitHeaderV4(rest)
	a.Scheme, a.signedHeaders, a.signature = V4Header, signedHeaders, signature
	switch {
	case e != nil:
		return e
	case credential == "":
		return malformedHeader("missing Credential.")
	case a.signedHeaders == "":
		return malformedHeader("missing SignedHeaders.")
	case a.signature == "":
		return malformedHeader("missing Signature.")
	}
	if e := v.parseCredential(a, credential); e != nil {
		return e
	}

	t, sent, ok := requestTime(r)
	if !ok {
		return noDate()
	}
	a.time, a.timestamp = t, sent
	// The string to sign uses the ISO 8601 basic format, whichever format was sent.
	if len(sent) != len(timeFormat) || sent[8] != 'T' {
		a.timestamp = t.Format(timeFormat)
	}
	if tooSkewed(t, r.Now) {
		return skewed(clip(sent), r.Now)
	}
	if a.date != a.timestamp[:len(dateFormat)] {
		return malformedHeader("Invalid credential date %q. This date is not the same as X-Amz-Date: %q.",
			clip(a.date), a.timestamp[:len(dateFormat)])
	}
	a.SecurityToken, _ = r.header("x-amz-security-token")

	hash, found := r.header("x-amz-content-sha256")
	switch {
	case found:
		if v.cfg.Protocol == S3 {
			if e := checkPayloadHash(hash); e != nil {
				return e
			}
		}
	case v.cfg.Protocol == Query && r.BodySHA256 != "":
		hash = r.BodySHA256
	default:
		return refuse(InvalidRequest, "Missing required header for this request: x-amz-content-sha256")
	}
	a.payloadHash, a.bodyHash = hash, hash
	// The body has already been read, so a hash that the client claims must match the body.
	if v.cfg.Protocol == Query && r.BodySHA256 != "" && hash != UnsignedPayload && hash != r.BodySHA256 {
		return refuse(SignatureDoesNotMatch,
			"The provided 'x-amz-content-sha256' header does not match what was computed.")
	}
	return nil
}

// parsePresignedV4 reads the X-Amz-* parameters of a presigned URL.
func (v *Verifier) parsePresignedV4(r *Request, a *Auth) *Error {
	a.Scheme = V4Presigned
	var credential, algorithm, expires string
	for _, p := range [...]struct {
		name string
		to   *string
	}{
		{"X-Amz-Algorithm", &algorithm},
		{"X-Amz-Credential", &credential},
		{"X-Amz-Signature", &a.signature},
		{"X-Amz-Date", &a.timestamp},
		{"X-Amz-SignedHeaders", &a.signedHeaders},
		{"X-Amz-Expires", &expires},
	} {
		value, ok := r.param(p.name)
		if !ok || value == "" {
			// For a SigV4a URL, report the unsupported algorithm instead of the missing parameter.
			if p.to != &algorithm && algorithm == algorithmV4a {
				return unsupportedV4a()
			}
			return badQuery(missingParams)
		}
		*p.to = value
	}
	if v.cfg.Protocol == S3 && r.hasParam("AWSAccessKeyId") && r.hasParam("Signature") {
		return severalMechanisms()
	}
	switch algorithm {
	case algorithmV4:
	case algorithmV4a:
		return unsupportedV4a()
	default:
		return badQuery(`X-Amz-Algorithm only supports "AWS4-HMAC-SHA256 and AWS4-ECDSA-P256-SHA256"`)
	}
	if e := v.parseCredential(a, credential); e != nil {
		return e
	}
	t, err := time.Parse(timeFormat, a.timestamp)
	if err != nil {
		return badQuery(`X-Amz-Date must be in the ISO8601 Long Format "yyyyMMdd'T'HHmmss'Z'"`)
	}
	a.time = t
	if a.date != a.timestamp[:len(dateFormat)] {
		return badQuery("Invalid credential date %q. This date is not the same as X-Amz-Date: %q.",
			clip(a.date), a.timestamp[:len(dateFormat)])
	}
	seconds, err := strconv.ParseInt(expires, 10, 64)
	switch {
	case v.cfg.DenyInvalidExpires && (err != nil || seconds < 1 || seconds > int64(MaxExpires/time.Second)):
		return refuse(AccessDenied, "Access Denied")
	case err != nil:
		return badQuery("X-Amz-Expires should be a number")
	case seconds < 0:
		return badQuery("X-Amz-Expires must be non-negative")
	case seconds > int64(MaxExpires/time.Second):
		return badQuery("X-Amz-Expires must be less than a week (in seconds); " +
			"that is, the given X-Amz-Expires must be less than 604800 seconds")
	}
	a.expires = t.Add(time.Duration(seconds) * time.Second)
	if action, _ := r.param("Action"); v.cfg.Protocol == Query && a.Service == "sts" && action == "GetCallerIdentity" {
		a.expires = t.Add(MaxSkew) // as in AWS: aws-iam-authenticator signs for 60 seconds, and counts on 15 minutes
	}
	switch {
	case t.Sub(r.Now) > MaxSkew:
		return refuse(AccessDenied, "Request is not valid yet").with("ServerTime", r.Now.UTC().Format(time.RFC3339))
	case !r.Now.Before(a.expires):
		return expired(a.expires, r.Now, expires)
	}
	a.SecurityToken, _ = r.param("X-Amz-Security-Token")
	if a.SecurityToken == "" {
		a.SecurityToken, _ = r.header("x-amz-security-token")
	}

	// The body of a presigned request is unsigned unless the signer said otherwise in the URL or a header.
	a.payloadHash = UnsignedPayload
	if v.cfg.Protocol == Query && r.BodySHA256 != "" {
		a.payloadHash = r.BodySHA256
	}
	a.bodyHash = a.payloadHash
	hash, ok := r.header("x-amz-content-sha256")
	if !ok {
		hash, ok = r.param("X-Amz-Content-Sha256")
	}
	if ok && v.cfg.Protocol == S3 {
		if e := checkPayloadHash(hash); e != nil {
			return e
		}
		a.payloadHash, a.bodyHash = hash, hash
	}
	return nil
}

// splitCredential splits KEY/20130524/us-east-1/s3/aws4_request. It counts from the end, since a key id may contain
// slashes. All parts are empty if there are too few.
func splitCredential(s string) (key, date, region, service, last string) {
	var part [4]string
	for i := range part {
		at := strings.LastIndexByte(s, '/')
		if at < 0 {
			return "", "", "", "", ""
		}
		s, part[i] = s[:at], s[at+1:]
	}
	return s, part[3], part[2], part[1], part[0]
}

// ServiceOf returns the service that [Verifier.Parse] will find in the scope of a request's V4 signature, or "" if
// there is none. It takes the Authorization header and the query as they were sent, and checks nothing.
func ServiceOf(authorization, rawQuery string) string {
	var credential string
	switch name, rest, _ := strings.Cut(strings.Trim(authorization, " \t"), " "); name {
	case algorithmV4, algorithmV4a:
		credential, _, _, _ = splitHeaderV4(rest)
	case "":
		credential = FirstParam(rawQuery, "X-Amz-Credential")
	}
	_, _, _, service, _ := splitCredential(credential)
	return service
}

// parseCredential reads the access key and the scope.
func (v *Verifier) parseCredential(a *Auth, s string) *Error {
	bad := malformedHeader
	if a.Scheme != V4Header {
		bad = func(format string, args ...any) *Error {
			return badQuery("Error parsing the X-Amz-Credential parameter; "+format, args...)
		}
	}
	var last string
	a.AccessKeyID, a.date, a.Region, a.Service, last = splitCredential(s)
	switch {
	case a.AccessKeyID == "" || len(a.AccessKeyID) > 256 || len(a.Region) > 128 || len(a.Service) > 128:
		return bad("the Credential is mal-formed; " + wantCredential)
	case last != terminal:
		return bad("incorrect terminal %q. This endpoint uses \"aws4_request\".", clip(last))
	case !isDate(a.date):
		return bad("incorrect date format %q. This date in the credential must be in the format \"yyyyMMdd\".",
			clip(a.date))
	case v.cfg.Protocol == S3 && a.Service != "s3":
		return bad("incorrect service %q. This endpoint belongs to \"s3\".", clip(a.Service))
	case v.cfg.StrictRegion && a.Region != v.cfg.Region:
		return bad("the region '%s' is wrong; expecting '%s'", clip(a.Region), v.cfg.Region).with("Region",
			v.cfg.Region)
	}
	return nil
}

func isDate(s string) bool {
	if len(s) != len(dateFormat) {
		return false
	}
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return true
}

// checkPayloadHash rejects values of x-amz-content-sha256 that S3 does not accept.
func checkPayloadHash(s string) *Error {
	switch s {
	case UnsignedPayload, StreamingUnsignedTrailer, StreamingSigned, StreamingSignedTrailer:
		return nil
	case StreamingECDSA, StreamingECDSATrailer:
		return unsupportedV4a()
	}
	if isHex64(s) {
		return nil
	}
	return refuse(InvalidArgument,
		"x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-UNSIGNED-PAYLOAD-TRAILER, "+
			"STREAMING-AWS4-HMAC-SHA256-PAYLOAD, STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER, "+
			"STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD, "+
			"STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD-TRAILER or a valid sha256 value.").
		with("ArgumentName", "x-amz-content-sha256").with("ArgumentValue", clip(s))
}

func isHex64(s string) bool {
	if len(s) != 64 {
		return false
	}
	for i := range len(s) {
		if _, ok := unhex(s[i]); !ok {
			return false
		}
	}
	return true
}

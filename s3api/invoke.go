package s3api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// maxInvokedBody is the size of the largest response that Invoke returns.
const maxInvokedBody = 8 << 20

// Invoke implements awshttp.Invoker, with an *awshttp.S3Input and an *awshttp.S3Output. After authentication, the
// request takes the same path as a client's.
func (s *Server) Invoke(ctx context.Context, caller awshttp.Caller, action string, input any) (any, error) {
	op := s.routes.named[action]
	// POST form uploads and CORS preflight requests cannot be invoked.
	if op == nil || op.auth != byRequest {
		return nil, &awshttp.Failure{Status: 400, Code: "InvalidAction", Message: "S3 does not support this action."}
	}
	var fctx fasthttp.RequestCtx
	fctx.Init(new(fasthttp.Request), nil, nil)
	fctx.Request.Header.SetMethod(op.method)
	r := s.newRequest(&fctx, time.Now())
	r.ctx, r.origin, r.caller = ctx, caller.Origin, &caller
	r.identify(caller.Who)
	r.respond(r.invoke(op, input.(*awshttp.S3Input)))
	out, err := r.output()
	if r.failure != nil {
		err = r.failure
	}
	if err != nil {
		e := s3err.From(err)
		return nil, &awshttp.Failure{Status: e.Status, Code: string(e.Code), Message: e.Message}
	}
	return out, nil
}

// invoke builds an HTTP request from in, checks that it routes to op, and serves it.
func (r *request) invoke(op *operation, in *awshttp.S3Input) (_ *response, err error) {
	defer r.srv.recovered(r, &err)
	sum := sha256.Sum256([]byte(in.Body))
	headers := map[string]string{
		"User-Agent": r.caller.UserAgent, "Content-Length": strconv.Itoa(len(in.Body)),
		"x-amz-content-sha256": hex.EncodeToString(sum[:]),
	}
	maps.Copy(headers, in.Headers)
	r.fctx.Request.SetBodyStream(strings.NewReader(in.Body), len(in.Body))
	path := "/" + url.PathEscape(in.Bucket) + "/" + url.PathEscape(in.Key)
	// S3 Control operations name the bucket by an ARN in the path.
	if op.level == onControl {
		r.target = target{rawPath: controlPrefix + "tags/" + url.PathEscape(bucketARN(in.Bucket)), control: true}
		headers[hdrAccountID] = r.who.AccountID
	} else if r.target, err = parseTarget("", path); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		r.headers = append(r.headers, sigv4.Field{Name: name, Value: headers[name]})
	}
	params := url.Values{}
	if op.sub != "" {
		params.Set(op.sub, "")
	}
	for name, value := range in.Query {
		params.Set(name, value)
	}
	r.rawQuery = strings.ReplaceAll(params.Encode(), "+", "%20")
	r.query, _ = parseQuery(r.rawQuery)
	if err := r.srv.route(r); err != nil {
		return nil, err
	}
	if r.op != op { // DeleteObject without a key would be DeleteBucket
		return nil, s3err.Newf(s3err.InvalidRequest, "The request lacks a parameter of %s.", op.name)
	}
	return r.srv.serve(r)
}

// output reads the response, and ends the request.
func (r *request) output() (_ *awshttp.S3Output, err error) {
	var body []byte
	if response := &r.fctx.Response; response.IsBodyStream() {
		body, err = io.ReadAll(io.LimitReader(response.BodyStream(), maxInvokedBody+1))
		_ = response.CloseBodyStream() // sets r.failure
	} else {
		body = response.Body()
	}
	if len(body) > maxInvokedBody {
		return nil, s3err.New(s3err.EntityTooLarge)
	}
	out := &awshttp.S3Output{Body: string(body)}
	if r.op.name != "GetObject" {
		out.Document = s3xml.Members(body)
	}
	return out, err
}

// Redact implements awshttp.Redactor.
func (f conditionKeys) Redact(text string) string {
	if f.r.caller == nil {
		return text
	}
	return f.r.caller.Redact(text)
}

package awshttp

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/uuid"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// unsupportedService represents an AWS service that this server lacks. It refuses every request in the service's own
// protocol. Otherwise the client would get an error of EC2 or S3, which it cannot read.
type unsupportedService struct {
	name string
	json bool // REST JSON or CBOR, instead of Query or REST XML
}

// absentXMLService returns a stub if name is the signing name of an unsupported service that responds in XML, and nil
// otherwise. The list will not grow, because AWS's newer services use JSON or CBOR.
func absentXMLService(fctx *fasthttp.RequestCtx, name string) Service {
	switch name {
	case "cloudfront", "rds", "elasticache", "redshift", "elasticbeanstalk":
		if len(fctx.Request.Header.Peek("X-Amz-Target")) == 0 {
			return unsupportedService{name: name}
		}
	case "ses", "email", "sdb", "cloudsearch", "importexport": // newer APIs with these names have other paths
		if len(fctx.Path()) == 1 && len(fctx.Request.Header.Peek("X-Amz-Target")) == 0 {
			return unsupportedService{name: name}
		}
	}
	return nil
}

// absentOrS3 routes a request that no service has claimed. It returns nil if S3 should handle it, and otherwise a stub
// for the signing name.
func absentOrS3(name string) Service {
	switch name {
	case "", "s3express", "s3-outposts", "s3-object-lambda": // their clients can read the S3 errors
		return nil
	}
	return unsupportedService{name: strings.ToValidUTF8(errs.Clip(name), "?"), json: true}
}

func (a unsupportedService) Route() Route                                       { return Route{} }
func (a unsupportedService) Handle(fctx *fasthttp.RequestCtx, _ []byte, _ bool) { a.refuse(fctx) }
func (a unsupportedService) Throttle(fctx *fasthttp.RequestCtx)                 { a.refuse(fctx) }
func (a unsupportedService) Forbid(fctx *fasthttp.RequestCtx, _ string)         { a.refuse(fctx) }
func (a unsupportedService) Unavailable(fctx *fasthttp.RequestCtx, _ string)    { a.refuse(fctx) }

func (a unsupportedService) refuse(fctx *fasthttp.RequestCtx) {
	id, message := uuid.NewString(), "This server does not support the service "+a.name+"."
	fctx.SetStatusCode(fasthttp.StatusBadRequest)
	fctx.Response.Header.Set("x-amzn-RequestId", id)
	if a.json {
		fctx.SetContentType("application/json")
		fctx.Response.Header.Set("x-amzn-ErrorType", "UnknownOperationException")
		marshal := json.Marshal
		if string(fctx.Request.Header.Peek("Smithy-Protocol")) == "rpc-v2-cbor" {
			fctx.SetContentType("application/cbor")
			fctx.Response.Header.Set("Smithy-Protocol", "rpc-v2-cbor")
			marshal = cbor.Marshal
		}
		body, _ := marshal(map[string]string{"__type": "UnknownOperationException", "message": message}) // cannot fail
		fctx.SetBody(body)
		return
	}
	fctx.SetContentType("text/xml")
	fmt.Fprintf(fctx, "<ErrorResponse><Error><Type>Sender</Type><Code>InvalidAction</Code><Message>%s</Message></Error>"+
		"<RequestId>%s</RequestId></ErrorResponse>", message, id)
}

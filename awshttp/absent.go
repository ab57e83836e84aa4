package awshttp

import (
	"fmt"

	"github.com/google/uuid"
	"github.com/valyala/fasthttp"
)

// absent stands for an AWS service that this server lacks. It refuses every request in the service's own protocol.
// Otherwise the client would get an error of EC2 or S3, which it cannot read.
type absent struct {
	name string
	json bool // REST JSON, instead of Query or REST XML
}

// absentService returns the service for a signing name, or nil if the name is not known as absent. The JSON protocol
// needs no list of names, because its header tells it from EC2 and S3.
func absentService(fctx *fasthttp.RequestCtx, name string) Service {
	switch name {
	case "sns", "sqs", "route53", "cloudformation", "cloudfront", "rds", "elasticache", "redshift", "elasticbeanstalk":
		if len(fctx.Request.Header.Peek("X-Amz-Target")) == 0 {
			return absent{name: name}
		}
	case "eks", "lambda", "elasticfilesystem", "apigateway":
		return absent{name: name, json: true}
	}
	return nil
}

func (a absent) Route() Route                                       { return Route{} }
func (a absent) Handle(fctx *fasthttp.RequestCtx, _ []byte, _ bool) { a.refuse(fctx) }
func (a absent) Throttle(fctx *fasthttp.RequestCtx)                 { a.refuse(fctx) }
func (a absent) Forbid(fctx *fasthttp.RequestCtx, _ string)         { a.refuse(fctx) }
func (a absent) Unavailable(fctx *fasthttp.RequestCtx, _ string)    { a.refuse(fctx) }

func (a absent) refuse(fctx *fasthttp.RequestCtx) {
	id, message := uuid.NewString(), "This server does not have the service "+a.name+"."
	fctx.SetStatusCode(fasthttp.StatusBadRequest)
	fctx.Response.Header.Set("x-amzn-RequestId", id)
	if a.json {
		fctx.SetContentType("application/json")
		fctx.Response.Header.Set("x-amzn-ErrorType", "UnknownOperationException")
		fmt.Fprintf(fctx, `{"message":%q}`, message)
		return
	}
	fctx.SetContentType("text/xml")
	fmt.Fprintf(fctx, "<ErrorResponse><Error><Type>Sender</Type><Code>InvalidAction</Code><Message>%s</Message></Error>"+
		"<RequestId>%s</RequestId></ErrorResponse>", message, id)
}

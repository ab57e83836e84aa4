package awsjson

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"io"
	"strings"

	"github.com/fxamacker/cbor/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Compatible describes a service that began with the Query protocol, and now has JSON 1.0 and Smithy's RPC v2 CBOR too.
// All three decode into the same types, and a body may be compressed with gzip. The reason of an *errs.E is the Query
// error code, which JSON and CBOR clients get in a header.
type Compatible struct {
	Name    string   // service name in IAM policies and Smithy shape IDs: "cloudwatch"
	Version string   // "2010-08-01"
	Paths   []string // see awshttp.Route
	// Shapes maps Query error codes to exception names, where they differ.
	Shapes map[errs.Reason]string
	// Codes maps exception names to Query error codes, for errors whose reason is the exception name.
	Codes map[errs.Reason]string

	// The rest is for the Query protocol of SQS.
	Namespace  string // XML namespace of responses, if it does not follow from the signing name
	Flat       Flattening
	PathMember string // the field whose default is the path of the request
}

type protocol uint8

const (
	jsonProtocol protocol = iota
	cborProtocol
	queryProtocol
	xmlProtocol // REST XML
)

func (s *Server) cborPath() string { return "/service/" + s.api.Target + "/operation/" }

// protocolOf detects a request's wire protocol. It relies first on the parts that every signature version covers.
func (s *Server) protocolOf(fctx *fasthttp.RequestCtx) protocol {
	switch {
	// Only REST XML services set Namespace.
	case s.api.Namespace != "":
		return xmlProtocol
	case s.api.Compatible == nil:
		return jsonProtocol
	case !fctx.IsPost() || fctx.QueryArgs().Has("Action"):
		return queryProtocol
	case bytes.Contains(fctx.Path(), []byte(s.cborPath())):
		return cborProtocol
	case len(fctx.Request.Header.Peek("X-Amz-Target")) > 0:
		return jsonProtocol
	}
	return queryProtocol
}

// maxInflated is the size in bytes that a compressed body may have after decompression.
const maxInflated = 2 << 20

// inflate decompresses the body. The signature covers the compressed bytes, so only known callers cause this work.
func (r *Request) inflate() error {
	var body strings.Builder
	limit := max(maxInflated, r.server.api.MaxBody)
	z, err := gzip.NewReader(strings.NewReader(r.body))
	if err == nil {
		_, err = io.Copy(&body, io.LimitReader(z, int64(limit)+1))
	}
	switch {
	case err != nil:
		return errs.New(errs.Invalid, "SerializationException", "The body of the request is not valid gzip.")
	case body.Len() > limit:
		return bodyTooLarge()
	}
	r.body, r.compressed = body.String(), false
	return nil
}

// toQuery sets x's code and status for the XML protocols, and returns whether the sender or the receiver is at fault.
func (x *exception) toQuery() (fault string) {
	switch x.code {
	case string(AccessDenied), string(iam.AccessDenied):
		x.code, x.status = "AccessDenied", 403
	case "UnrecognizedClientException":
		x.code, x.status = "InvalidClientTokenId", 403
	case "InvalidSignatureException":
		x.code, x.status = "SignatureDoesNotMatch", 403
	case "MissingAuthenticationTokenException", "ExpiredTokenException":
		x.code, x.status = strings.TrimSuffix(x.code, "Exception"), 403
	case "ThrottlingException", "IncompleteSignatureException", "RequestEntityTooLargeException":
		x.code = strings.TrimSuffix(x.code, "Exception")
	case "UnknownOperationException":
		x.code = "InvalidAction"
	}
	if x.status >= 500 {
		return "Receiver"
	}
	return "Sender"
}

// writeCompatible is Server.write for a Compatible service.
func (s *Server) writeCompatible(fctx *fasthttp.RequestCtx, id string, x *exception) []byte {
	shape := cmp.Or(s.api.Compatible.Shapes[errs.Reason(x.code)], x.code)
	x.code = cmp.Or(s.api.Compatible.Codes[errs.Reason(x.code)], x.code)
	fault, marshal := x.toQuery(), json.Marshal
	if x.code == "AccessDenied" {
		shape = string(AccessDenied)
	}
	switch s.protocolOf(fctx) {
	case queryProtocol:
		return s.xmlDocument("ErrorResponse", map[string]any{
			"Error": map[string]any{"Type": fault, "Code": x.code, "Message": x.message}, "RequestId": id,
		})
	case cborProtocol:
		marshal = cbor.Marshal
	}
	fctx.Response.Header.Set("x-amzn-query-error", x.code+";"+fault)
	body, _ := marshal(map[string]string{ // encoding strings cannot fail
		"__type":  "com.amazonaws." + s.api.Compatible.Name + "#" + shape,
		"message": strings.ToValidUTF8(x.message, "?"),
	})
	return body
}

// encode returns the body of a successful response.
func (r *Request) encode(out any) ([]byte, error) {
	switch r.protocol {
	case xmlProtocol:
		return r.encodeXML(out), nil
	case cborProtocol:
		return cbor.Marshal(out)
	case queryProtocol:
		members := map[string]any{"ResponseMetadata": map[string]any{"RequestId": r.ID}}
		if _, none := out.(None); !none {
			members[r.form.Action+"Result"] = out
		}
		return r.server.xmlDocument(r.form.Action+"Response", members), nil
	}
	return json.Marshal(out)
}

// decode sets the structure that in points to. invalid is the exception for a field that the structure lacks.
func (r *Request) decode(in any, invalid errs.Reason) error {
	if r.protocol == queryProtocol { // the parser has limited the number of parameters
		return r.decodeForm(in, invalid)
	}
	if r.protocol == xmlProtocol {
		return decodeXML(r.body, in, invalid)
	}
	if err := r.checkDecodingLimit(invalid); err != nil {
		return err
	}
	if r.protocol == cborProtocol {
		return decodeCBOR(r.body, in, invalid)
	}
	return decodeJSON(cmp.Or(r.body, "{}"), in, invalid)
}

package awsjson

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"reflect"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// decodeXML is like decodeJSON for the REST XML protocol. The input type bounds the recursion depth.
func decodeXML(body string, in any, invalid errs.Reason) error {
	if body == "" {
		return nil
	}
	d, v, roots := xml.NewDecoder(strings.NewReader(body)), reflect.ValueOf(in).Elem(), 0
	_, err := eachChild(d, func(name string) error {
		if roots++; roots > 1 || name != v.Type().Name() {
			return errs.New(errs.Invalid, invalid, "Invalid XML ; the only root must be %s.", v.Type().Name())
		}
		return decodeElement(d, v, "", invalid)
	})
	// At the top level, a well-formed document ends with io.EOF.
	if _, refused := errors.AsType[*errs.E](err); refused {
		return err
	} else if !errors.Is(err, io.EOF) || roots == 0 {
		return errs.New(errs.Invalid, invalid, "Invalid XML ; the document is malformed.")
	}
	return nil
}

// eachChild reads to the end of the current element, and returns its text. child must read to the end of the child.
func eachChild(d *xml.Decoder, child func(name string) error) (text []byte, err error) {
	for err == nil {
		var token xml.Token
		switch token, err = d.Token(); t := token.(type) {
		case xml.StartElement:
			err = child(t.Name.Local)
		case xml.CharData:
			text = append(text, t...)
		case xml.EndElement:
			return text, nil
		}
	}
	return nil, err
}

// decodeElement sets v from the current element. item is the name of the items of a list.
func decodeElement(d *xml.Decoder, v reflect.Value, item string, invalid errs.Reason) error {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	}
	text, err := eachChild(d, func(name string) error {
		if v.Kind() == reflect.Slice && name == item {
			if v.Len() == maxMembers {
				return errs.New(errs.Invalid, invalid, "A list of the request has more than %d members.", maxMembers)
			}
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
			return decodeElement(d, v.Index(v.Len()-1), "", invalid)
		}
		if v.Kind() == reflect.Struct {
			if f, ok := v.Type().FieldByName(name); ok && f.Tag.Get("in") == "" {
				err := decodeElement(d, v.FieldByIndex(f.Index), f.Tag.Get("item"), invalid)
				if _, refused := errors.AsType[*errs.E](err); err != nil && !refused {
					return errs.New(errs.Invalid, invalid, "Invalid XML ; %s is malformed or out of range.", name)
				}
				return err
			}
		}
		return unsupportedError(invalid, []string{errs.Clip(name)})
	})
	switch {
	case err != nil, v.Kind() == reflect.Struct, v.Kind() == reflect.Slice:
		return err
	case v.Kind() == reflect.String:
		v.SetString(string(text))
		return nil
	}
	return json.Unmarshal(text, v.Addr().Interface()) // a number or a boolean
}

// encodeXML returns a response body of the REST XML protocol, and sets the fields that are headers.
func (r *Request) encodeXML(out any) []byte {
	v, w := reflect.ValueOf(out).Elem(), queryxml.NewWriter(nil)
	for f, member := range v.Fields() {
		if name, ok := strings.CutPrefix(f.Tag.Get("in"), "header="); ok && !member.IsZero() {
			r.fctx.Response.Header.Set(name, member.Elem().String())
		}
	}
	w.Header()
	w.OpenRoot(v.Type().Name(), r.server.api.Namespace)
	Flattening(nil).writeFields(w, v)
	w.Close(v.Type().Name())
	return w.Bytes()
}

// writeFields writes the members of a structure. The tag "item" names the items of a list.
func (flat Flattening) writeFields(w *queryxml.Writer, structure reflect.Value) {
	for f, member := range structure.Fields() {
		switch item := f.Tag.Get("item"); {
		case member.IsZero() || f.Tag.Get("in") != "":
		case flat.applies(f.Type):
			flat.writeItems(w, f, member)
		case item == "":
			flat.writeElement(w, f.Name, member)
		default:
			w.Open(f.Name)
			for i := range member.Len() {
				flat.writeElement(w, item, member.Index(i))
			}
			w.Close(f.Name)
		}
	}
}

// writeXML is Server.write for the REST XML protocol.
func (s *Server) writeXML(id string, x *exception) []byte {
	fault, w := x.toQuery(), queryxml.NewWriter(nil)
	w.OpenRoot("ErrorResponse", s.api.Namespace)
	Flattening(nil).writeMembers(w, map[string]any{
		"Error": map[string]any{"Type": fault, "Code": x.code, "Message": x.message}, "RequestId": id,
	})
	w.Close("ErrorResponse")
	return w.Bytes()
}

// authenticate verifies a signature with auth. The REST XML protocol also accepts us-east-1 and Version 3 signatures;
// see [API].
func (s *Server) authenticate(
	ctx context.Context, auth *queryauth.Authenticator, r *Request, body queryauth.Body,
) (queryauth.Caller, error) {
	caller, err := auth.Who(ctx, r.fctx, body, r.Start)
	switch {
	case err == nil || r.protocol != xmlProtocol:
		return caller, err
	case !queryauth.IsV3(r.fctx):
		if global, err := s.globalAuth.Who(ctx, r.fctx, body, r.Start); err == nil {
			return global, nil
		}
		return caller, err
	case s.cfg.DisableV2 || r.Origin.Exposed:
		return caller, &queryauth.Mismatch{Message: "AWS3-HTTPS needs TLS, and a server without --sigv4-only."}
	}
	return auth.WhoV3(ctx, r.fctx, r.Start)
}

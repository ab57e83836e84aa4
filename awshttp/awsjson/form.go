package awsjson

import (
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
)

// decodeForm is like decodeJSON for the Query protocol.
func decodeForm(form *query.Form, in any, invalid errs.Reason) error {
	d := query.NewDecoder(form)
	decodeMembers(d, d.Root(), reflect.ValueOf(in).Elem())
	err := d.Err()
	if e, ok := errors.AsType[*queryerr.Error](err); ok && e.Code == queryerr.UnknownParameter {
		return unsupportedError(invalid, d.Unread())
	}
	return err
}

func decodeMembers(d *query.Decoder, n *query.Node, structure reflect.Value) {
	for f, member := range structure.Fields() {
		switch to := member.Addr().Interface().(type) {
		case *string:
			*to = opt.Value(d.String(n, f.Name))
		case **string:
			*to = d.String(n, f.Name)
		case **bool:
			*to = d.Bool(n, f.Name)
		case **int:
			*to = d.Int(n, f.Name)
		case **float64:
			*to = d.Float(n, f.Name)
		case **Time:
			if t := d.Time(n, f.Name); t != nil {
				*to = &Time{*t}
			}
		case *[]string:
			*to = d.Strings(n, f.Name)
		case *map[string]string:
			*to = d.Map(n, f.Name)
		case *[]float64:
			for _, item := range d.List(n, f.Name) {
				*to = append(*to, opt.Value(d.Float(item.Place())))
			}
		default:
			if f.Type.Kind() == reflect.Slice {
				for i, item := range d.List(n, f.Name) {
					member.Set(reflect.Append(member, reflect.Zero(f.Type.Elem())))
					decodeMembers(d, item, member.Index(i))
				}
			} else if inner := d.Struct(n, f.Name); inner != nil {
				member.Set(reflect.New(f.Type.Elem()))
				decodeMembers(d, inner, member.Elem())
			}
		}
	}
}

// xmlDocument returns a response of the Query protocol.
func (s *Server) xmlDocument(root string, members map[string]any) []byte {
	w := queryxml.NewWriter(nil)
	w.OpenRoot(root, "http://"+s.api.SigningName+".amazonaws.com/doc/"+s.api.Compatible.Version+"/")
	writeMembers(w, members)
	w.Close(root)
	return w.Bytes()
}

func writeMembers(w *queryxml.Writer, members map[string]any) {
	for _, name := range slices.Sorted(maps.Keys(members)) {
		writeElement(w, name, reflect.ValueOf(members[name]))
	}
}

func writeElement(w *queryxml.Writer, name string, v reflect.Value) {
	switch v = reflect.Indirect(v); value := v.Interface().(type) {
	case string:
		w.Text(name, value)
	case bool:
		w.Bool(name, &value)
	case int:
		w.Int(name, &value)
	case int64:
		w.Long(name, &value)
	case float64:
		w.Float(name, &value)
	case Time:
		w.Time(name, &value.Time)
	default:
		w.Open(name)
		writeContent(w, v)
		w.Close(name)
	}
}

func writeContent(w *queryxml.Writer, v reflect.Value) {
	switch members, plain := reflect.TypeAssert[map[string]any](v); {
	case plain:
		writeMembers(w, members)
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			writeElement(w, "member", v.Index(i))
		}
	case v.Kind() == reflect.Map:
		for key, value := range v.Seq2() {
			writeElement(w, "entry", reflect.ValueOf(map[string]any{"key": key.String(), "value": value.Interface()}))
		}
	default:
		writeFields(w, v)
	}
}

package awsjson

import (
	"cmp"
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

// Flattening supports a Query protocol with flattened lists and maps, which have no wrapper element. It returns the
// element name of a field's items and, for a map, of its keys. A nil Flattening means the usual wrapped form.
type Flattening func(member reflect.StructField) (item, key string)

func (flat Flattening) applies(t reflect.Type) bool {
	return flat != nil && (t.Kind() == reflect.Map || t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8)
}

// decodeForm is like decodeJSON for the Query protocol.
func (r *Request) decodeForm(in any, invalid errs.Reason) error {
	d, c, structure := query.NewDecoder(r.form), r.server.api.Compatible, reflect.ValueOf(in).Elem()
	c.Flat.decodeMembers(d, d.Root(), structure)
	// SQS clients may post to the queue's URL instead of sending QueueUrl.
	if member := structure.FieldByName(c.PathMember); member.IsValid() && member.IsNil() && len(r.fctx.Path()) > 1 {
		member.Set(reflect.ValueOf(new(string(r.fctx.Path()))))
	}
	err := d.Err()
	if e, ok := errors.AsType[*queryerr.Error](err); ok && e.Code == queryerr.UnknownParameter {
		return unsupportedError(invalid, d.Unread())
	}
	return err
}

func (flat Flattening) decodeMembers(d *query.Decoder, n *query.Node, structure reflect.Value) {
	for f, member := range structure.Fields() {
		if flat.applies(f.Type) {
			flat.decodeItems(d, n, f, member)
			continue
		}
		switch to := member.Addr().Interface().(type) {
		case *string:
			*to = opt.Value(d.String(n, f.Name))
		case **string:
			*to = d.String(n, f.Name)
		case *[]byte:
			*to = d.Blob(n, f.Name)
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
				*to = append(*to, opt.Value(d.Float(item.Location())))
			}
		default:
			if f.Type.Kind() == reflect.Slice {
				for i, item := range d.List(n, f.Name) {
					member.Set(reflect.Append(member, reflect.Zero(f.Type.Elem())))
					flat.decodeMembers(d, item, member.Index(i))
				}
			} else if inner := d.Struct(n, f.Name); inner != nil {
				member.Set(reflect.New(f.Type.Elem()))
				flat.decodeMembers(d, inner, member.Elem())
			}
		}
	}
}

// decodeItems sets a flat list or map of strings or structures.
func (flat Flattening) decodeItems(d *query.Decoder, n *query.Node, f reflect.StructField, member reflect.Value) {
	decode := func(parent *query.Node, name string) reflect.Value {
		value := reflect.New(f.Type.Elem()).Elem()
		if value.Kind() == reflect.String {
			value.SetString(opt.Value(d.String(parent, name)))
		} else if inner := d.Struct(parent, name); inner != nil && value.Kind() == reflect.Struct {
			flat.decodeMembers(d, inner, value)
		}
		return value
	}
	name, key := flat(f)
	d.Struct(n, f.Name) // some clients send an empty list under the name of the field
	for _, item := range d.FlatList(n, name) {
		if f.Type.Kind() == reflect.Slice {
			member.Set(reflect.Append(member, decode(item.Location())))
			continue
		}
		if member.IsNil() {
			member.Set(reflect.MakeMap(f.Type))
		}
		member.SetMapIndex(reflect.ValueOf(opt.Value(d.String(item, key))), decode(item, "Value"))
	}
}

func (flat Flattening) writeItems(w *queryxml.Writer, f reflect.StructField, member reflect.Value) {
	name, key := flat(f)
	for at, item := range member.Seq2() {
		if member.Kind() == reflect.Map {
			item = reflect.ValueOf(map[string]any{key: at.String(), "Value": item.Interface()})
		}
		flat.writeElement(w, name, item)
	}
}

// xmlDocument returns a response of the Query protocol.
func (s *Server) xmlDocument(root string, members map[string]any) []byte {
	w, c := queryxml.NewWriter(nil), s.api.Compatible
	w.OpenRoot(root, cmp.Or(c.Namespace, "http://"+s.api.SigningName+".amazonaws.com/doc/"+c.Version+"/"))
	c.Flat.writeMembers(w, members)
	w.Close(root)
	return w.Bytes()
}

func (flat Flattening) writeMembers(w *queryxml.Writer, members map[string]any) {
	for _, name := range slices.Sorted(maps.Keys(members)) {
		flat.writeElement(w, name, reflect.ValueOf(members[name]))
	}
}

func (flat Flattening) writeElement(w *queryxml.Writer, name string, v reflect.Value) {
	switch v = reflect.Indirect(v); value := v.Interface().(type) {
	case string:
		w.Text(name, value)
	case []byte:
		w.Blob(name, value)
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
		if v.IsZero() {
			w.Empty(name)
			return
		}
		w.Open(name)
		flat.writeContent(w, v)
		w.Close(name)
	}
}

func (flat Flattening) writeContent(w *queryxml.Writer, v reflect.Value) {
	switch members, plain := reflect.TypeAssert[map[string]any](v); {
	case plain:
		flat.writeMembers(w, members)
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			flat.writeElement(w, "member", v.Index(i))
		}
	case v.Kind() == reflect.Map:
		for key, value := range v.Seq2() {
			entry := map[string]any{"key": key.String(), "value": value.Interface()}
			flat.writeElement(w, "entry", reflect.ValueOf(entry))
		}
	default:
		flat.writeFields(w, v)
	}
}

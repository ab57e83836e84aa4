package provider

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	autoscaling "github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	cloudwatch "github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	dlm "github.com/aureole-cloud/aureole/awsapi/dlm/model"
	elb "github.com/aureole-cloud/aureole/awsapi/elb/model"
	elbv2 "github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	iam "github.com/aureole-cloud/aureole/awsapi/iam/model"
	kms "github.com/aureole-cloud/aureole/awsapi/kms/model"
	logs "github.com/aureole-cloud/aureole/awsapi/logs/model"
	rbin "github.com/aureole-cloud/aureole/awsapi/rbin/model"
	route53 "github.com/aureole-cloud/aureole/awsapi/route53/model"
	secretsmanager "github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	sns "github.com/aureole-cloud/aureole/awsapi/sns/model"
	sqs "github.com/aureole-cloud/aureole/awsapi/sqs/model"
	ssm "github.com/aureole-cloud/aureole/awsapi/ssm/model"
	sts "github.com/aureole-cloud/aureole/awsapi/sts/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

// model converts template values to a service's request types.
type model struct {
	route       string // the service name for Router.Invoke
	requests    map[string]any
	names       map[string]string
	unsupported map[string][]string
}

func models() map[string]*model {
	all := map[string]*model{"s3": {route: "s3"}}
	for name, inputs := range map[string]func() (map[string]any, map[string]string, map[string][]string){
		"autoscaling": autoscaling.Inputs, "dlm": dlm.Inputs, "ec2": ec2.Inputs, "elb": elb.Inputs,
		"elbv2": elbv2.Inputs, "iam": iam.Inputs, "kms": kms.Inputs, "monitoring": cloudwatch.Inputs,
		"rbin": rbin.Inputs, "route53": route53.Inputs, "secretsmanager": secretsmanager.Inputs, "sns": sns.Inputs,
		"sqs": sqs.Inputs, "ssm": ssm.Inputs, "sts": sts.Inputs, "logs": logs.Inputs,
	} {
		m := &model{route: name}
		m.requests, m.names, m.unsupported = inputs()
		all[name] = m
	}
	all["elb"].route, all["elbv2"].route = "elasticloadbalancing/2012-06-01", "elasticloadbalancing/2015-12-01"
	return all
}

// request returns the structure of an action's request.
func (m *model) request(action string) reflect.Type {
	if m.route == "s3" {
		return reflect.TypeFor[awshttp.S3Input]()
	}
	return reflect.TypeOf(m.requests[action]).Elem()
}

// otherNames maps property names to the different field names that some requests use.
var otherNames = map[string]string{"GroupSet": "Groups", "Icmp": "IcmpTypeCode"}

// field returns the field of struct t that corresponds to a property. If the service does not support it, f.Type is nil
// and harmless lists the values that are accepted because they have no effect.
func (m *model) field(t reflect.Type, name string) (f reflect.StructField, harmless []string) {
	if harmless, ok := m.unsupported[t.Name()+"."+name]; ok {
		return f, harmless
	}
	f, ok := t.FieldByName(name)
	if !ok {
		f, _ = t.FieldByNameFunc(func(s string) bool { return strings.EqualFold(s, name) || s == otherNames[name] })
	}
	return f, nil
}

// isHarmless reports whether all scalars in a value are empty or listed in harmless.
func isHarmless(v any, harmless []string) bool {
	switch v := v.(type) {
	case object:
		return isHarmless(get(pairs(v), "Value"), harmless)
	case []any:
		return !slices.ContainsFunc(v, func(item any) bool { return !isHarmless(item, harmless) })
	}
	return isEmpty(v) || v == template.Unknown && len(harmless) > 0 || // checked again when it is known
		slices.ContainsFunc(harmless, func(s string) bool { return strings.EqualFold(s, text(v)) })
}

// input returns the input of Router.Invoke for an action.
func (m *model) input(action string, members object) (any, error) {
	// S3 request bodies are XML, except for bucket policies, which are JSON.
	if body, ok := members["Body"].(object); ok && m.route == "s3" && action != "PutBucketPolicy" {
		members["Body"] = string(appendElements(nil, body))
	}
	in := reflect.New(m.request(action))
	if err := m.assign(in.Elem(), action, members); err != nil {
		return nil, err
	}
	return m.encode(in), nil
}

// encode returns the input of Router.Invoke for a pointer to a request.
func (m *model) encode(in reflect.Value) any {
	if _, isQuery := in.Interface().(query.Decodable); !isQuery {
		return in.Interface()
	}
	form := map[string]string{}
	m.flatten(form, "", in)
	return form
}

// assign converts a value to the type of a field. A single value may stand for a list, a scalar for a structure with
// one field, and a list of keys and values for a map.
func (m *model) assign(to reflect.Value, name string, v any) error {
	switch t := to.Type(); {
	case v == nil:
	case t.Kind() == reflect.Pointer && v == "" && t.Elem().Kind() <= reflect.Float64: // an empty number or boolean
	case t.Kind() == reflect.Pointer:
		to.Set(reflect.New(t.Elem()))
		return m.assign(to.Elem(), name, v)
	case t.Kind() == reflect.Slice && t != reflect.TypeFor[[]byte]():
		items := slices.DeleteFunc(slices.Clone(list(v)), isEmpty)
		to.Set(reflect.MakeSlice(t, len(items), len(items)))
		for i, item := range items {
			if err := m.assign(to.Index(i), name, item); err != nil {
				return err
			}
		}
	case t.Kind() == reflect.Map:
		all := map[string]string{}
		for _, pair := range pairs(v) {
			all[text(get(pair, "Key"))] = text(get(pair, "Value"))
		}
		to.Set(reflect.ValueOf(all))
	case t.Kind() == reflect.Struct && t != reflect.TypeFor[time.Time]():
		return m.assignMembers(to, name, v)
	case name == "NoDevice" && t.Kind() == reflect.String: // templates write NoDevice as {}
	case !assignScalar(to.Addr().Interface(), text(v)):
		return template.Invalid("The value of %s is not a valid %s.", name, cmp.Or(t.Name(), "base64 text"))
	}
	return nil
}

func (m *model) assignMembers(to reflect.Value, name string, v any) error {
	members, ok := v.(object)
	if !ok && to.NumField() == 1 {
		return m.assign(to.Field(0), name, v)
	} else if !ok {
		return template.Invalid("The value of %s must be an object.", name)
	}
	for _, member := range template.Names(members) {
		if f, harmless := m.field(to.Type(), member); f.Type != nil {
			if err := m.assign(to.FieldByIndex(f.Index), member, members[member]); err != nil {
				return err
			}
		} else if !isHarmless(members[member], harmless) {
			return template.Invalid("The member %s of %s is not supported.", errs.Clip(member), name)
		}
	}
	return nil
}

func assignScalar(to any, s string) bool {
	var err error
	switch to := to.(type) {
	case *string:
		*to = s
	case *bool:
		*to = strings.EqualFold(s, "true")
		return *to || strings.EqualFold(s, "false")
	case *int:
		*to, err = strconv.Atoi(strings.TrimSuffix(s, ".0"))
	case *int64:
		*to, err = strconv.ParseInt(strings.TrimSuffix(s, ".0"), 10, 64)
	case *float64:
		*to, err = strconv.ParseFloat(s, 64)
		// Reject NaN and infinities.
		return err == nil && math.Abs(*to) <= math.MaxFloat64
	case *[]byte:
		*to, err = base64.StdEncoding.DecodeString(s)
	case *time.Time:
		*to, err = time.Parse(time.RFC3339, s)
	default:
		return false
	}
	return err == nil
}

// flatten encodes v into a Query protocol form under name, which must begin with a dot.
func (m *model) flatten(form map[string]string, name string, v reflect.Value) {
	v = reflect.Indirect(v)
	switch s, isScalar := scalarOf(v); {
	case isScalar && s != nil:
		form[name[1:]] = text(s)
	case isScalar:
	case v.Kind() == reflect.Struct:
		for f, member := range v.Fields() {
			m.flatten(form, name+"."+cmp.Or(m.names[v.Type().Name()+"."+f.Name], f.Name), member)
		}
	case v.Kind() == reflect.Map:
		for i, key := range v.MapKeys() {
			entry := fmt.Sprint(name[1:], ".entry.", i+1)
			form[entry+".key"], form[entry+".value"] = key.String(), v.MapIndex(key).String()
		}
	case v.Len() == 0:
		form[name[1:]] = ""
	default:
		if m.route != "ec2" {
			name += ".member"
		}
		for i := range v.Len() {
			m.flatten(form, name+"."+strconv.Itoa(i+1), v.Index(i))
		}
	}
}

// scalarOf converts a scalar or absent API field to a template value. It returns false for other fields.
func scalarOf(v reflect.Value) (_ any, ok bool) {
	if !v.IsValid() || (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.IsNil() {
		return nil, true
	}
	switch s := v.Interface().(type) {
	case string, bool:
		return s, true
	case int, int64:
		return json.Number(strconv.FormatInt(v.Int(), 10)), true
	case float64:
		return json.Number(strconv.FormatFloat(s, 'f', -1, 64)), true
	case []byte:
		return base64.StdEncoding.EncodeToString(s), true
	case interface{ UTC() time.Time }:
		return s.UTC().Format(time.RFC3339), true
	}
	return nil, false
}

// valueOf converts an API response to a template value. Absent fields are included as nil.
func valueOf(v reflect.Value) any {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if s, ok := scalarOf(v); ok {
		return s
	}
	members := object{}
	switch v.Kind() {
	case reflect.Struct:
		for f, member := range v.Fields() {
			if f.IsExported() {
				members[f.Name] = valueOf(member)
			}
		}
	case reflect.Map:
		for key, member := range v.Seq2() {
			members[key.String()] = valueOf(member)
		}
	case reflect.Slice:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = valueOf(v.Index(i))
		}
		return items
	}
	return members
}

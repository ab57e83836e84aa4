package query

import (
	"net/url"
)

// Params returns the parameters of the form by their dotted names, without those that count as missing.
func (f *Form) Params() map[string]string {
	all := map[string]string{}
	for _, p := range f.params {
		if f.dialect != EC2 || p.value != "" || keepsEmpty(p.name) {
			all[p.name] = p.value
		}
	}
	return all
}

// Form returns the form of a request with the given parameters.
func (d Dialect) Form(action string, p map[string]string) (*Form, error) {
	values := url.Values{"Action": {action}}
	for name, value := range p {
		values.Set(name, value)
	}
	return d.Parse("", values.Encode())
}

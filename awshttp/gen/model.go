package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// apiModel is the API model, with the parts that the generator uses.
type apiModel struct {
	Source     string // release of botocore that contains the model
	Metadata   metadata
	Operations map[string]*operation
	Shapes     map[string]*shape
}

type metadata struct {
	Protocol       string `json:"protocol"` // "ec2", "query", "json", "rest-json" or "rest-xml"
	EndpointPrefix string `json:"endpointPrefix,omitempty"`
	SigningName    string `json:"signingName,omitempty"` // if it differs from EndpointPrefix
	TargetPrefix   string `json:"targetPrefix,omitempty"`
}

// isJSON reports whether package awsjson serves the protocol.
func (m *apiModel) isJSON() bool { return m.Metadata.Protocol == "json" || m.isREST() }

func (m *apiModel) isREST() bool { return strings.HasPrefix(m.Metadata.Protocol, "rest-") }

func (m *apiModel) isEC2() bool { return m.Metadata.Protocol == "ec2" }

type operation struct {
	Input   *ref     `json:"input,omitempty"`
	Output  *ref     `json:"output,omitempty"`
	Filters []string `json:"filters,omitempty"` // from the documentation
	HTTP    route    `json:"http,omitzero"`
}

// route is how an action of the REST protocol is called.
type route struct {
	Method       string `json:"method"`
	RequestURI   string `json:"requestUri"`
	ResponseCode int    `json:"responseCode,omitempty"`
}

type ref struct {
	Shape string `json:"shape"`
	// REST protocol: "uri", "querystring" or "header"; empty for the body
	Location     string `json:"location,omitempty"`
	LocationName string `json:"locationName,omitempty"`
	QueryName    string `json:"queryName,omitempty"`
}

type shape struct {
	Type            string   `json:"type"`
	Required        []string `json:"required,omitempty"`
	Members         members  `json:"members,omitempty"`
	Member          *ref     `json:"member,omitempty"`
	Enum            []string `json:"enum,omitempty"`
	Min             *float64 `json:"min,omitempty"`
	Max             *float64 `json:"max,omitempty"`
	Value           *ref     `json:"value,omitempty"` // value type of a map
	Pattern         string   `json:"pattern,omitempty"`
	TimestampFormat string   `json:"timestampFormat,omitempty"`
	Sensitive       bool     `json:"sensitive,omitempty"`
	Payload         string   `json:"payload,omitempty"` // the field that is the whole body
	Error           struct {
		Status int `json:"httpStatusCode"`
	} `json:"error,omitzero"`
}

// members are the fields of a structure in the order of the model.
type members []member

type member struct {
	name string
	ref
	doc string // only set in the model from AWS
}

// UnmarshalJSON reads the fields of a JSON object and keeps their order.
func (m *members) UnmarshalJSON(data []byte) error {
	d := json.NewDecoder(bytes.NewReader(data))
	if _, err := d.Token(); err != nil {
		return err
	}
	for d.More() {
		t, err := d.Token()
		if err != nil {
			return err
		}
		name, ok := t.(string)
		if !ok {
			return fmt.Errorf("member %v", t)
		}
		var v struct {
			ref
			Documentation string
		}
		if err := d.Decode(&v); err != nil {
			return err
		}
		*m = append(*m, member{name: name, ref: v.ref, doc: v.Documentation})
	}
	return nil
}

// MarshalJSON writes the fields in their order.
func (m members) MarshalJSON() ([]byte, error) {
	b := []byte{'{'}
	for i := range m {
		if i > 0 {
			b = append(b, ',')
		}
		v, err := json.Marshal(m[i].ref)
		if err != nil {
			return nil, err
		}
		b = append(fmt.Appendf(b, "%q:", m[i].name), v...)
	}
	return append(b, '}'), nil
}

func readModel(file string) (*apiModel, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var m apiModel
	if err := json.Unmarshal(data, &m); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return &m, nil
}

// write writes the model with one line for each action and shape, so that diffs show what AWS has changed.
func (m *apiModel) write(file string) error {
	var b bytes.Buffer
	meta, err := json.Marshal(m.Metadata)
	if err != nil {
		return err
	}
	fmt.Fprintf(&b, "{\"source\":%q,\"metadata\":%s,\n\"operations\":{\n", m.Source, meta)
	if err := writeLines(&b, m.Operations); err != nil {
		return err
	}
	b.WriteString("},\n\"shapes\":{\n")
	if err := writeLines(&b, m.Shapes); err != nil {
		return err
	}
	b.WriteString("}}\n")
	return os.WriteFile(file, b.Bytes(), 0o644)
}

func writeLines[T any](b *bytes.Buffer, all map[string]*T) error {
	for i, name := range sortedKeys(all) {
		if i > 0 {
			b.WriteString(",\n")
		}
		v, err := json.Marshal(all[name])
		if err != nil {
			return err
		}
		fmt.Fprintf(b, "%q:%s", name, v)
	}
	b.WriteByte('\n')
	return nil
}

func sortedKeys[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

func (s *shape) requires(name string) bool { return slices.Contains(s.Required, name) }

// queryName returns the name of the parameter for a field: its queryName, or its locationName with a capital first
// letter, or its own name.
func (m *member) queryName() string {
	if m.QueryName != "" {
		return m.QueryName
	}
	if m.LocationName != "" {
		return upper(m.LocationName)
	}
	return m.name
}

// element returns the name of the XML element for a field.
func (m *member) element() string {
	if m.LocationName != "" {
		return m.LocationName
	}
	return m.name
}

func upper(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// Package model contains the types of the EC2 API. Requests decode themselves from a form and check themselves, and
// results encode themselves as XML. Most files are generated from the API model by awshttp/gen.
//
// Requests are checked for the names, enumerations, limits and required members of the model, and for no other rules.
// Scalars are pointers, and nil means a missing value. The members of lists are values.
package model

import (
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryxml"
)

//go:generate go run ../../awshttp/gen -service ec2

// Common holds the parameters that have the same meaning in all actions.
type Common struct {
	DryRun            *bool
	ClientToken       *string
	MaxResults        *int
	NextToken         *string
	Filters           []Filter
	TagSpecifications []TagSpecification
}

// FilterNames returns the documented filters of an action. "tag" stands for tag:KEY.
func FilterNames(action string) []string { return strings.Fields(filterNames(action)) }

// Done is the result of actions that only report success.
type Done struct{}

// EncodeXML writes <return>true</return>.
func (*Done) EncodeXML(w *queryxml.Writer) { w.Text("return", "true") }

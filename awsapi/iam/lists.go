package iam

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

const defaultItems = 100

// page returns the page of a list that a request asks for, sorted by key. The marker is the last key of the previous
// page, so it stays valid if items are added or deleted.
func page[T, M any](
	c *call, all []T, key func(T) string, encode func(T) M,
) (members []M, truncated *bool, marker *string) {
	most, _ := strconv.Atoi(c.Input().Get("MaxItems")) // admit and the decoder have checked the marker and the limit
	items, marker, _ := awshttp.Page(all, key, c.Input().Get("Marker"), cmp.Or(most, defaultItems), nil)
	return opt.Map(items, encode), new(marker != nil), marker
}

// underPathPrefix removes the entities whose path does not begin with the request's prefix.
func underPathPrefix[T interface{ HasPathPrefix(string) bool }](c *call, all []T) []T {
	return slices.DeleteFunc(all, func(e T) bool { return !e.HasPathPrefix(c.Input().Get("PathPrefix")) })
}

// byName is the sort key for entity listings, which IAM orders case-insensitively.
func byName[T interface{ Holder() iam.Holder }](e T) string {
	h := e.Holder()
	upper := new(big.Int) // tells apart names that differ only in case, and keeps the marker short
	for i, c := range h.Name {
		if unicode.IsUpper(c) {
			upper.SetBit(upper, i, 1)
		}
	}
	return fmt.Sprintf("%d%s%s %x", h.Kind, h.Account, strings.ToLower(h.Name), upper)
}

func same[T any](v T) T { return v }

// emptyList is a result that has only an empty list of that name.
type emptyList string

// EncodeXML writes the result.
func (e *emptyList) EncodeXML(w *queryxml.Writer) {
	w.Empty(string(*e))
	w.Text("IsTruncated", "false")
}

// MarshalJSON implements json.Marshaler.
func (e emptyList) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, `{%q:[],"IsTruncated":false}`, string(e)), nil
}

// none returns a handler that lists nothing.
func none[In any](list emptyList) func(context.Context, *call, *In) (*emptyList, error) {
	return func(context.Context, *call, *In) (*emptyList, error) { return &list, nil }
}

// absent returns a handler for an action on a type of resource that this server does not have.
func absent[In any](thing string) func(context.Context, *call, *In) (*noResult, error) {
	return func(context.Context, *call, *In) (*noResult, error) {
		return nil, errs.New(errs.NotFound, iam.NoSuchEntity, "The %s cannot be found: this server has none.", thing)
	}
}

package secretsmanager

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/secret"
)

func sortable(t time.Time) string { return t.UTC().Format("20060102150405.000") }

// descending transforms a sort key so that it sorts in reverse order.
func descending(position string) string {
	// The terminator makes a key sort after its extensions once the bytes are inverted.
	return string(opt.Map([]byte(position+"\x00"), func(b byte) byte { return ^b }))
}

func (s *service) listSecrets(
	_ context.Context, r *awsjson.Request, in *model.ListSecretsRequest,
) (*model.ListSecretsResponse, error) {
	filters, err := decodeFilters(in.Filters)
	if err != nil {
		return nil, err
	}
	var all []*secret.Secret
	for row, err := range secret.List(r.Tx) {
		if err != nil {
			return nil, err
		}
		if (row.Record.Deleted.IsZero() || opt.Value(in.IncludePlannedDeletion)) &&
			!slices.ContainsFunc(filters, func(f filter) bool { return !f.match(row.Record) }) {
			row.Record.Versions, row.Record.Policy = nil, "" // large, and not listed
			all = append(all, row.Record)
		}
	}
	page, next, err := awshttp.Page(all, func(s *secret.Secret) string {
		// Sorting by name yields the zero time, so the name alone decides.
		position := sortable(map[string]time.Time{
			"": s.Created, "created-date": s.Created, "last-accessed-date": s.Accessed, "last-changed-date": s.Changed,
		}[in.SortBy]) + s.Name
		if in.SortOrder == "desc" {
			return descending(position)
		}
		return position
	}, in.NextToken, opt.Or(in.MaxResults, 100), invalidToken())
	return &model.ListSecretsResponse{SecretList: opt.Map(page, s.describe), NextToken: next}, err
}

// filter is a ListSecrets filter. A secret passes if it matches some wanted value (or there are none) and no unwanted
// value. Each value is a list of prefixes, all of which must match.
type filter struct {
	key              string
	wanted, unwanted [][]string
}

// maxPrefixes limits the search terms in a request, which bounds the matching cost per secret.
const maxPrefixes = 100

func decodeFilters(given []model.Filter) (all []filter, _ error) {
	count := 0
	for _, g := range given {
		f := filter{key: cmp.Or(g.Key, "all")}
		for _, value := range g.Values {
			value, negated := strings.CutPrefix(value, "!")
			prefixes := f.terms(value)
			if count += len(prefixes); count > maxPrefixes {
				return nil, secret.Refuse(secret.InvalidParameter, "The filters have more than %d words.", maxPrefixes)
			} else if negated {
				f.unwanted = append(f.unwanted, prefixes)
			} else {
				f.wanted = append(f.wanted, prefixes)
			}
		}
		all = append(all, f)
	}
	return all, nil
}

// terms returns the terms that the filter compares: whole strings, or their words in lower case.
func (f filter) terms(texts ...string) []string {
	if f.key != "all" && f.key != "description" {
		return texts
	}
	return strings.FieldsFunc(strings.ToLower(strings.Join(texts, " ")), func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r)
	})
}

func (f filter) match(s *secret.Secret) bool {
	var have []string
	add := func(key, text string) {
		if f.key == key || f.key == "all" {
			have = append(have, text)
		}
	}
	add("name", s.Name)
	add("description", s.Description)
	if s.Replication != nil {
		add("primary-region", s.PrimaryRegion())
	}
	for key, value := range s.Tags {
		add("tag-key", key)
		add("tag-value", value)
	}
	// A NUL before each term turns a prefix match into a substring search.
	text := "\x00" + strings.Join(f.terms(have...), "\x00")
	found := func(prefixes []string) bool {
		return !slices.ContainsFunc(prefixes, func(p string) bool { return !strings.Contains(text, "\x00"+p) })
	}
	return (f.wanted == nil || slices.ContainsFunc(f.wanted, found)) && !slices.ContainsFunc(f.unwanted, found)
}

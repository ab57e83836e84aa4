package metric

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	pageSize = 500 // metrics, as in AWS
	// pageRows is how many rows one page may read. A filter that matches little can give an empty page with a token.
	pageRows = 20_000
)

// Filter selects metrics. Empty fields select all.
type Filter struct {
	Namespace, Name string
	Dimensions      []Dimension // a metric must have all of them; an empty Value matches any
	Recent          bool        // only metrics with data in the last three hours
}

// Metric is the identity of a metric.
type Metric struct {
	Source
	Name string
}

func (f *Filter) matches(source *Source) bool {
	for _, want := range f.Dimensions {
		if !slices.ContainsFunc(source.Dimensions, func(d Dimension) bool {
			return d.Name == want.Name && (want.Value == "" || d.Value == want.Value)
		}) {
			return false
		}
	}
	return true
}

// position is the content of a pagination token: the first metric of the next page.
type position struct {
	Source []byte // key prefix of the source's listings
	Name   string
}

// List returns a page of the metrics of an account that have had data in about the last two weeks. next is the token of
// the following page, or empty.
func (s *Store) List(ctx context.Context, account string, f Filter, token string) (page []Metric, next string,
	_ error) {
	return s.list(ctx, account, f, token, new(int))
}

// list is like List, and adds the cost of every row that it scans, matching or not, to *steps.
func (s *Store) list(
	ctx context.Context, account string, f Filter, token string, steps *int,
) (page []Metric, next string, _ error) {
	bounds := below(keys.AppendString([]byte(listingPrefix), account))
	if f.Namespace != "" {
		bounds = below(namespaceKey(account, f.Namespace))
	}
	var from position
	if token != "" {
		text, err := base64.RawURLEncoding.DecodeString(token)
		if err != nil || json.Unmarshal(text, &from) != nil || !bytes.HasPrefix(from.Source, bounds.Lower) {
			return nil, "", invalid(InvalidValue, "The value for parameter NextToken is not valid.")
		}
		bounds.Lower = from.Source
	}
	err := s.view(ctx, s.shardOf(account), func(v kv.View) (err error) {
		it := v.Scan(bounds)
		var rest *position
		if page, rest, err = listPage(it, &f, from, steps); rest != nil {
			text, _ := json.Marshal(rest) // bytes and strings cannot fail
			next = base64.RawURLEncoding.EncodeToString(text)
		}
		return errors.Join(err, it.Close())
	})
	if err != nil || !f.Recent {
		return page, next, err
	}
	var recent []Metric
	for _, m := range page {
		q := Stat{Namespace: m.Namespace, Name: m.Name, Dimensions: m.Dimensions, Statistic: "Sum", Period: 3600}
		points, err := s.Read(ctx, account, &q, time.Now().Add(-3*time.Hour).Unix(), math.MaxInt64)
		if err != nil && errs.KindOf(err) != errs.Invalid {
			return nil, "", err
		} else if len(points) > 0 {
			recent = append(recent, m)
		}
	}
	return recent, next, nil
}

func listPage(it kv.Iterator, f *Filter, from position, steps *int) (page []Metric, rest *position, _ error) {
	oldest := time.Now().Add(-maxAge).Unix()
	for ok, rows := it.First(), 0; ok; {
		var source Source
		var prefix []byte
		var names []string
		// Gather the adjacent index rows (listings) of one source. The nil prefix admits the first, which then sets it.
		for ; ok && bytes.HasPrefix(it.Key(), prefix); ok = it.Next() {
			*steps += 1 + len(it.Value())/128
			l, err := decodeListing(it.Value())
			if err != nil {
				return nil, nil, err
			}
			rows++
			if prefix == nil {
				source, prefix = l.Source, l.listingKey("")
				if rows > pageRows {
					return page, &position{Source: prefix}, nil
				}
			}
			if l.Until > oldest && f.matches(&source) {
				names = append(names, l.Names...)
			}
		}
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			if f.Name != "" && f.Name != name || bytes.Equal(prefix, from.Source) && name < from.Name {
				continue
			}
			if len(page) == pageSize {
				return page, &position{prefix, name}, nil
			}
			page = append(page, Metric{source, name})
		}
	}
	return page, nil, nil
}

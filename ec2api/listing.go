package ec2api

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// listing implements ID lookup, filtering and pagination for a Describe action. Its items come from either a slice or a
// source.
type listing[T any] struct {
	items   []T                // all items that the account can see; nil if there is a source
	source  *source[T]         // for kinds with thousands of items
	id      func(*T) string    // returns the ID of an item; pages are sorted by it
	kind    ids.Kind           // kind of the IDs; empty if the items have names instead
	asked   []string           // IDs in the request
	absent  func(string) error // error for a name that does not exist; nil means ids.NotFound
	filters filter.Set[T]
	// reports items that exist but are omitted; nil means none. A request for their IDs is not an error.
	hidden func(*T) bool

	// exclusive, if set, means that EC2 rejects IDs together with MaxResults. It is the ID parameter's name for that
	// error message.
	exclusive string
}

// source returns the items of a listing one by one. So a request reads only as many items as it needs for its page or
// its filters.
type source[T any] struct {
	// walk calls yield with all items whose IDs are greater than after, sorted by ID, until yield returns false.
	walk func(after string, yield func(T) bool) error
	// find calls yield with the items that have the given IDs, in the given order. It skips IDs that do not exist.
	find func(ids []string, yield func(T) bool) error
	// candidates maps the name of a filter to an index. For a value, the index returns the IDs of all items that can
	// match, in any order. It may return others too, because the filters are applied to them afterwards.
	candidates map[string]func(value string) []string
	// selective, if set, is tried when no index in candidates applies. It returns false if it cannot narrow the search.
	selective func(name string, values []string) (ids []string, ok bool)
}

// pager implements listing over pointers. Go compiles generic code once for all pointer types, but separately for each
// struct type.
type pager[P any] struct {
	items     []P
	source    *source[P]
	id        func(P) string
	kind      ids.Kind
	asked     []string
	absent    func(string) error
	filters   filter.Of[P]
	hidden    func(P) bool
	exclusive string
}

func (l *listing[T]) pager() pager[*T] {
	p := pager[*T]{nil, nil, l.id, l.kind, l.asked, l.absent, l.filters, l.hidden, l.exclusive}
	if l.items != nil {
		p.items = make([]*T, len(l.items))
	}
	for i := range l.items {
		p.items[i] = &l.items[i]
	}
	if s := l.source; s != nil {
		p.source = &source[*T]{
			walk: func(after string, yield func(*T) bool) error {
				return s.walk(after, func(item T) bool { return yield(&item) })
			},
			find: func(ids []string, yield func(*T) bool) error {
				return s.find(ids, func(item T) bool { return yield(&item) })
			},
			candidates: s.candidates, selective: s.selective,
		}
	}
	return p
}

// dereference returns copies of the items; nil for nil.
func dereference[T any](items []*T) (all []T) {
	if items != nil {
		all = make([]T, len(items))
	}
	for i, item := range items {
		all[i] = *item
	}
	return all
}

// page returns the page of items that the request asks for, and the token of the next page.
func (l listing[T]) page(c *Call) ([]T, *string, error) {
	page, next, err := l.pager().page(c)
	return dereference(page), next, err
}

// named returns the items with the IDs in the request, without duplicates.
func (l listing[T]) named() ([]T, error) {
	found, err := l.pager().named()
	return dereference(found), err
}

// page looks up the IDs of the request, applies its filters and sorts the items.
func (l pager[P]) page(c *Call) (page []P, next *string, err error) {
	if len(l.asked) > 0 && l.exclusive != "" && c.common.MaxResults != nil {
		return nil, nil, queryerr.Combination("The parameter %s cannot be used with the parameter maxResults",
			l.exclusive)
	}
	page = l.items
	switch {
	case len(l.asked) > 0:
		if page, err = l.named(); err != nil {
			return nil, nil, err
		}
	case l.source != nil:
		return l.stream(c)
	}
	if page, err = l.filters.Select(page, c.common.Filters); err != nil {
		return nil, nil, err
	}
	if l.hidden != nil {
		page = slices.DeleteFunc(page, l.hidden)
	}
	slices.SortStableFunc(page, func(a, b P) int { return strings.Compare(l.id(a), l.id(b)) })
	return l.cut(c, page)
}

// maxExamined is how many non-matching items a paginated request reads before it ends the page. As in EC2, a page can
// therefore be short or empty and still have a token.
const maxExamined = 10_000

// stream returns a page of a source. It reads no items before the page, and stops at the first match after it, which
// shows that there is a next page.
func (l pager[P]) stream(c *Call) (page []P, next *string, err error) {
	match, err := l.filters.Compile(c.common.Filters)
	if err != nil {
		return nil, nil, err
	}
	after, size, err := pageOf(c)
	if err != nil {
		return nil, nil, err
	}
	page = []P{}
	examined := 0
	take := func(item P) bool {
		if l.hidden != nil && l.hidden(item) || !match.Match(item) {
			// A size of 0 means that the request is not paginated.
			if examined++; size > 0 && examined == maxExamined {
				next = new(sealToken(c, l.id(item)))
			}
			return next == nil && match.Err() == nil
		}
		if size > 0 && len(page) == size {
			next = new(sealToken(c, l.id(page[size-1])))
			return false
		}
		page = append(page, item)
		return true
	}
	if few, ok := l.indexedIDs(c.common.Filters); ok {
		if after != "" {
			few = slices.DeleteFunc(few, func(id string) bool { return id <= after })
		}
		err = l.source.find(few, take)
	} else {
		err = l.source.walk(after, take)
	}
	return page, next, cmp.Or(err, match.Err())
}

// maxSelective limits how many of a request's filters are passed to source.selective.
const maxSelective = 4

// indexedIDs returns the sorted IDs of items that can match the filters, from the index that returns the fewest. It
// returns false if no index can be used.
func (l pager[P]) indexedIDs(filters []model.Filter) (best []string, ok bool) {
	for i := range filters {
		lookUp := l.source.candidates[opt.Value(filters[i].Name)]
		if lookUp == nil || !allPlain(filters[i].Values) {
			continue
		}
		var all []string
		for _, v := range filters[i].Values {
			all = append(all, lookUp(v)...)
		}
		if !ok || len(all) < len(best) {
			best, ok = all, true
		}
	}
	for _, f := range filters[:min(len(filters), maxSelective)] {
		if !ok && l.source.selective != nil && allPlain(f.Values) {
			best, ok = l.source.selective(opt.Value(f.Name), f.Values)
		}
	}
	slices.Sort(best)
	return slices.Compact(best), ok
}

// allPlain reports whether a filter has values, and none of them has a wildcard.
func allPlain(values []string) bool {
	return len(values) > 0 && !slices.ContainsFunc(values, func(v string) bool { return !filter.Plain(v) })
}

func (l pager[P]) named() ([]P, error) {
	if l.kind != "" {
		if err := ids.Require(l.kind, l.asked...); err != nil {
			return nil, err
		}
	}
	want := make(map[string]bool, len(l.asked)) // whether the item was found
	for _, id := range l.asked {
		want[id] = false
	}
	found := make([]P, 0, len(want))
	take := func(item P) bool {
		if seen, ok := want[l.id(item)]; ok && !seen {
			want[l.id(item)] = true
			found = append(found, item)
		}
		return true
	}
	if l.source != nil {
		if err := l.source.find(slices.Sorted(maps.Keys(want)), take); err != nil {
			return nil, err
		}
	} else {
		for i := range l.items {
			take(l.items[i])
		}
	}
	var missing []string
	for _, id := range l.asked {
		if !want[id] && !slices.Contains(missing, id) {
			missing = append(missing, id)
		}
	}
	switch {
	case len(missing) == 0:
		return found, nil
	case l.absent != nil:
		// absent may return nil, in which case the missing IDs are ignored.
		return found, l.absent(missing[0])
	}
	return nil, ids.NotFound(l.kind, missing...)
}

// maxPage is the page size for requests with a token but without MaxResults.
const maxPage = 1000

// pageOf returns the ID after which the requested page begins, and the maximum number of its items; 0 means no maximum.
func pageOf(c *Call) (after string, size int, err error) {
	if token := opt.Value(c.common.NextToken); token != "" {
		var ok bool
		if after, ok = openToken(c, token); !ok {
			return "", 0, queryerr.New(queryerr.InvalidNextToken, "The token '%s' is invalid", errs.Clip(token))
		}
	}
	switch {
	case c.common.MaxResults != nil:
		if size = *c.common.MaxResults; size < 1 {
			return "", 0, queryerr.New(queryerr.InvalidParameterValue,
				"Value ( %d ) for parameter maxResults is invalid. Expecting a value greater than 0.", size)
		}
	case c.common.NextToken != nil:
		size = maxPage
	}
	return after, size, nil
}

// cut returns a page of sorted items and the token of the next one. A page begins after the last ID of the previous
// page. So no items are repeated or skipped if others are created or deleted between two requests.
func (l pager[P]) cut(c *Call, items []P) ([]P, *string, error) {
	after, size, err := pageOf(c)
	if err != nil {
		return nil, nil, err
	}
	if after != "" {
		i, found := slices.BinarySearchFunc(items, after, func(t P, id string) int {
			return strings.Compare(l.id(t), id)
		})
		for found && i < len(items) && l.id(items[i]) == after {
			i++
		}
		items = items[i:]
	}
	if size == 0 || size >= len(items) {
		return items, nil, nil
	}
	return items[:size], new(sealToken(c, l.id(items[size-1]))), nil
}

// tokenSum is the length of a pagination token's checksum. A token consists of a checksum and the last ID of a page.
// The checksum covers the account, the action and the filters, so that a token is only valid for the same request.
const tokenSum = 12

func requestSum(c *Call, id string) []byte {
	h := sha256.New()
	write := func(s string) {
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(len(s))))
		h.Write([]byte(s))
	}
	write(c.Account())
	write(c.Action)
	for i := range c.common.Filters {
		write(opt.Value(c.common.Filters[i].Name))
		for _, v := range c.common.Filters[i].Values {
			write(v)
		}
	}
	write(id)
	return h.Sum(nil)[:tokenSum]
}

func sealToken(c *Call, id string) string {
	return base64.RawURLEncoding.EncodeToString(append(requestSum(c, id), id...))
}

func openToken(c *Call, token string) (id string, ok bool) {
	raw, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(raw) <= tokenSum {
		return "", false
	}
	id = string(raw[tokenSum:])
	return id, string(raw[:tokenSum]) == string(requestSum(c, id))
}

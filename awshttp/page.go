package awshttp

import (
	"encoding/base64"
	"slices"
	"strings"
)

// Pager collects the items of one page of a listing. Each item has a unique position, which is its sort key. A page
// token holds the last position of the previous page, so it stays valid if items are added or deleted.
type Pager[T any] struct {
	Items []T     // never nil
	Next  *string // the token of the next page; nil on the last page
	After string  // the page begins after this position

	limit        int
	prefix, last string
}

// NewPager returns a pager that resumes after token, or starts at the beginning if token is empty. If the token is
// malformed or from another scope, it returns the error passed as invalid. limit must be positive.
func NewPager[T any](scope, token string, limit int, invalid error) (*Pager[T], error) {
	p := &Pager[T]{Items: []T{}, limit: limit, prefix: scope + "after:"}
	if token == "" {
		return p, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(token)
	after, ok := strings.CutPrefix(string(text), p.prefix)
	if err != nil || !ok {
		return nil, invalid
	}
	p.After = after
	return p, nil
}

// Add offers an item, and reports whether the page wants more. Positions must ascend.
func (p *Pager[T]) Add(item T, position string) bool {
	switch {
	// Ignore items from earlier pages, duplicates, and everything after the page is full.
	case position <= max(p.After, p.last) || p.Next != nil:
	case len(p.Items) < p.limit:
		p.Items, p.last = append(p.Items, item), position
	default:
		p.Next = p.Token(p.last)
	}
	return p.Next == nil
}

// Token returns the token of the page that begins after a position.
func (p *Pager[T]) Token(after string) *string {
	return new(base64.RawURLEncoding.EncodeToString([]byte(p.prefix + after)))
}

// Page returns a page of items that are in memory, in any order, and the token of the next page or nil.
func Page[T any](all []T, position func(T) string, token string, limit int, invalid error) ([]T, *string, error) {
	p, err := NewPager[T]("", token, limit, invalid)
	if err != nil {
		return nil, nil, err
	}
	positions, order := make([]string, len(all)), make([]int, len(all))
	for i, item := range all {
		positions[i], order[i] = position(item), i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(positions[a], positions[b]) })
	for _, i := range order {
		if !p.Add(all[i], positions[i]) {
			break
		}
	}
	return p.Items, p.Next, nil
}

package elbserver

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// Each converts the items of a list. The result is never nil, so a response has the list even if it is empty.
func Each[From, To any](all []From, convert func(From) To) []To {
	out := make([]To, len(all))
	for i, item := range all {
		out[i] = convert(item)
	}
	return out
}

// Try is like Each, and stops at the first error.
func Try[From, To any](all []From, convert func(From) (To, error)) (out []To, err error) {
	out = make([]To, len(all))
	for i, item := range all {
		if out[i], err = convert(item); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Scheme returns the name of a balancer's scheme.
func Scheme(internal bool) string {
	if internal {
		return "internal"
	}
	return "internet-facing"
}

// Subnets returns the subnets with some IDs.
func Subnets(ids []string) []balancer.Subnet {
	return Each(ids, func(id string) balancer.Subnet { return balancer.Subnet{ID: id} })
}

// RequestTags returns the request's member Tags.
func (c *Call) RequestTags() (all []balancer.Pair) {
	c.Input().Tags("Tags.member", func(key, value string) { all = append(all, balancer.Pair{Key: key, Value: value}) })
	return all
}

const markerPrefix = "after:"

// List returns the page that the request's Marker and PageSize ask for, and the next marker or nil. read is like
// [balancer.Tx.Groups].
func List[T any](c *Call, read func(after string, limit int) ([]T, string, error)) ([]T, *string, error) {
	marker, err := base64.RawURLEncoding.DecodeString(c.Input().Get("Marker"))
	after, ok := strings.CutPrefix(string(marker), markerPrefix)
	if err != nil || len(marker) > 0 && !ok || len(marker) > 256 {
		return nil, nil, balancer.Invalid("The marker is not valid")
	}
	limit, _ := strconv.Atoi(c.Input().Get("PageSize"))
	page, next, err := read(after, cmp.Or(limit, 400))
	if next == "" {
		return page, nil, err
	}
	return page, new(base64.RawURLEncoding.EncodeToString([]byte(markerPrefix + next))), err
}

// Page is like List, for items in memory. It returns them in the order of their keys, each once.
func Page[T any](c *Call, all []T, key func(T) string) ([]T, *string, error) {
	return List(c, func(after string, limit int) ([]T, string, error) {
		rest := slices.DeleteFunc(slices.Clone(all), func(item T) bool { return key(item) <= after })
		slices.SortFunc(rest, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
		if rest = slices.CompactFunc(rest, func(a, b T) bool { return key(a) == key(b) }); len(rest) > limit {
			return rest[:limit], key(rest[limit-1]), nil
		}
		return rest, "", nil
	})
}

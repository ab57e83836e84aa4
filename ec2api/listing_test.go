package ec2api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func things(n int) listing[string] {
	l := listing[string]{
		id: func(s *string) string { return *s }, kind: ids.VPC, exclusive: "vpcSet",
		filters: filter.Set[string]{
			Fields: map[string]func(*string) []string{"id": func(s *string) []string { return []string{*s} }},
		},
	}
	for i := range n {
		l.items = append(l.items, fmt.Sprintf("vpc-%017x", (i*7)%n))
	}
	return l
}

// streamed returns the same listing with a source. handed counts the items that the source returns.
func (l listing[T]) streamed(handed *int) listing[T] {
	items := slices.Clone(l.items)
	slices.SortFunc(items, func(a, b T) int { return strings.Compare(l.id(&a), l.id(&b)) })
	l.items = nil
	l.source = &source[T]{
		walk: func(after string, yield func(T) bool) error {
			for _, i := range items {
				if l.id(&i) <= after {
					continue
				}
				*handed++
				if !yield(i) {
					break
				}
			}
			return nil
		},
		find: func(ids []string, yield func(T) bool) error {
			for _, i := range items {
				if !slices.Contains(ids, l.id(&i)) {
					continue
				}
				*handed++
				if !yield(i) {
					break
				}
			}
			return nil
		},
		candidates: map[string]func(string) []string{"id": func(id string) []string { return []string{id, id} }},
	}
	return l
}

// TestStreamedListingReturnsTheSamePages checks that a listing returns the same pages from a list of items and from a
// source. A source must not return more than one item after the page, except where it cannot know that the page is
// complete.
func TestStreamedListingReturnsTheSamePages(t *testing.T) {
	l := things(40)
	id := func(n int) string { return fmt.Sprintf("vpc-%017x", n) }
	hidden := func(s *string) bool { return strings.HasSuffix(*s, "3") }
	for _, tc := range []struct {
		name   string
		values []string // of the filter for IDs
		asked  []string
		max    int
		hide   bool
		pages  int
		most   int // maximum number of items that the source returns for all pages
	}{
		{name: "all", pages: 1, most: 40},
		{name: "pages", max: 7, pages: 6, most: 40 + 5},
		{name: "pages without the hidden", max: 7, hide: true, pages: 6, most: 40 + 8},
		{name: "one by a filter", values: []string{id(5)}, pages: 1, most: 1},
		{name: "some by a filter, one of them twice", values: []string{id(9), id(5), id(5), id(99)}, pages: 1, most: 2},
		{name: "pages of a filter", values: []string{id(9), id(5), id(7)}, max: 2, pages: 2, most: 4},
		{name: "a pattern", values: []string{"*1"}, max: 2, pages: 2, most: 34 + 22},
		{name: "a pattern among plain values", values: []string{id(5), "*1"}, pages: 1, most: 40},
		{name: "asked", asked: []string{id(9), id(3), id(9)}, pages: 1, most: 2},
		{name: "asked, hidden", asked: []string{id(9), id(3)}, hide: true, pages: 1, most: 2},
	} {
		handed := 0
		l.asked, l.hidden = tc.asked, nil
		if tc.hide {
			l.hidden = hidden
		}
		var texts []string
		for _, l := range []listing[string]{l, l.streamed(&handed)} {
			c := &Call{Request: queryserver.Request{Action: "DescribeVpcs",
				Caller: awshttp.Caller{Who: iam.Principal{AccountID: "1"}}}}
			if tc.max > 0 {
				c.common.MaxResults = &tc.max
			}
			if tc.values != nil {
				c.common.Filters = []model.Filter{{Name: new("id"), Values: tc.values}}
			}
			text, pages := "", 0
			for more := true; more; more = c.common.NextToken != nil {
				page, next, err := l.page(c)
				if err != nil {
					t.Fatalf("listing a page, case %s: %v", tc.name, err)
				}
				text += fmt.Sprintln(page, opt.Value(next))
				c.common.NextToken = next
				pages++
			}
			if pages != tc.pages {
				t.Errorf("%s: %d pages, want %d", tc.name, pages, tc.pages)
			}
			texts = append(texts, text)
		}
		if texts[0] != texts[1] || handed > tc.most {
			t.Errorf("%s: %d handed out, at most %d wanted;\n%s\n%s", tc.name, handed, tc.most, texts[0], texts[1])
		}
	}
}

func TestPaginationReturnsEveryItem(t *testing.T) {
	l := things(23)
	c := &Call{Request: queryserver.Request{Action: "DescribeVpcs",
		Caller: awshttp.Caller{Who: iam.Principal{AccountID: "1"}}}}
	c.common.MaxResults = new(5)
	var all []string
	for range 10 {
		page, next, err := l.page(c)
		testutil.Must(t, err)
		all = append(all, page...)
		c.common.NextToken = next
		if next == nil {
			break
		}
		// The deletion of the last item of a page must not hide other items.
		l.items = slices.DeleteFunc(l.items, func(s string) bool { return s == page[len(page)-1] })
	}
	if len(all) != 23 || !slices.IsSorted(all) {
		t.Errorf("the pages contain %d items, want 23 in sorted order", len(all))
	}
}

func TestPageTokenIsBoundToItsRequest(t *testing.T) {
	l := things(10)
	c := &Call{Request: queryserver.Request{Action: "DescribeVpcs",
		Caller: awshttp.Caller{Who: iam.Principal{AccountID: "1"}}}}
	c.common.MaxResults = new(5)
	_, next, err := l.page(c)
	if err != nil || next == nil {
		t.Fatalf("the first page returned the token %v and the error %v, want a token", next, err)
	}
	for name, other := range map[string]Call{
		"action": {Request: queryserver.Request{Action: "DescribeSubnets",
			Caller: awshttp.Caller{Who: iam.Principal{AccountID: "1"}}}},
		"account": {Request: queryserver.Request{Action: "DescribeVpcs",
			Caller: awshttp.Caller{Who: iam.Principal{AccountID: "2"}}}},
		"filters": {Request: queryserver.Request{Action: "DescribeVpcs",
			Caller: awshttp.Caller{Who: iam.Principal{AccountID: "1"}}},
			common: model.Common{Filters: []model.Filter{{Name: new("id"), Values: []string{"*"}}}}},
	} {
		other.common.NextToken = next
		if _, _, err := l.page(&other); err == nil || queryerr.From(err).Code != queryerr.InvalidNextToken {
			t.Errorf("using the token with another %s: %v, want InvalidNextToken", name, err)
		}
	}
	for _, token := range []string{"x", "!", (*next)[1:], *next + "AAAA"} {
		c.common.NextToken = &token
		if _, _, err := l.page(c); err == nil || queryerr.From(err).Code != queryerr.InvalidNextToken {
			t.Errorf("listing with the token %q: %v, want InvalidNextToken", token, err)
		}
	}
}

func TestRequestedIDsAreValidated(t *testing.T) {
	l := things(3)
	c := &Call{}
	for _, tc := range []struct {
		asked         []string
		max           *int
		code, message string
	}{
		{asked: []string{"vpc-00000000000000001", "vpc-00000000000000001"}},
		{[]string{"vpc-0000000000000000f"}, nil, "InvalidVpcID.NotFound",
			"The vpc ID 'vpc-0000000000000000f' does not exist"},
		{[]string{"vpc-00000000000000001", "vpc-0000000f", "vpc-0000000e"}, nil, "InvalidVpcID.NotFound",
			"The vpc IDs 'vpc-0000000f, vpc-0000000e' do not exist"},
		{[]string{"subnet-1"}, nil, "InvalidVpcID.NotFound", "The vpc ID 'subnet-1' does not exist"},
		{[]string{"vpc-xyz"}, nil, "InvalidVpcID.NotFound", "The vpc ID 'vpc-xyz' does not exist"},
		{[]string{""}, nil, "InvalidVpcID.NotFound", "The vpc ID '' does not exist"},
		{[]string{"vpc-00000000000000001"}, new(5), "InvalidParameterCombination",
			"The parameter vpcSet cannot be used with the parameter maxResults"},
	} {
		l.asked, c.common.MaxResults = tc.asked, tc.max
		handed := 0
		streamed := l.streamed(&handed)
		if _, _, serr := streamed.page(c); tc.code != "" && (serr == nil || queryerr.From(serr).Message != tc.message) {
			t.Errorf("%v of a source: %v", tc.asked, serr)
		}
		page, _, err := l.page(c)
		if tc.code == "" {
			if err != nil || len(page) != 1 {
				t.Errorf("listing the IDs %v = %v, %v, want one item", tc.asked, page, err)
			}
			continue
		}
		if err == nil || queryerr.From(err).Code != tc.code || queryerr.From(err).Message != tc.message {
			t.Errorf("listing the IDs %v: %v, want %s: %s", tc.asked, err, tc.code, tc.message)
		}
	}
}

func TestActionTableMatchesTheModel(t *testing.T) {
	if tab, err := newTable(&Server{}); err != nil || len(tab) < 625 || tab["DescribeRegions"].run == nil ||
		tab["ModifyHosts"].run != nil {
		t.Errorf("the table has %d actions (error %v), want at least 625, with a handler for DescribeRegions and "+
			"none for ModifyHosts", len(tab), err)
	}
	if a := (action{}).partly("no x"); a.note != "no x" {
		t.Error(a.note)
	}
}

func TestPageOfARareMatchReadsALimitedNumberOfItems(t *testing.T) {
	handed := 0
	l := things(25_000).streamed(&handed)
	c := &Call{Request: queryserver.Request{Action: "DescribeVpcs",
		Caller: awshttp.Caller{Who: iam.Principal{AccountID: "1"}}}}
	c.common.MaxResults, c.common.Filters = new(100), []model.Filter{{Name: new("id"), Values: []string{"*000"}}}
	var all []string
	for more := true; more; more, handed = c.common.NextToken != nil, 0 {
		page, next, err := l.page(c)
		if err != nil || handed > 10_100 {
			t.Fatalf("a page has read %d items, error %v; want at most 10,100", handed, err)
		}
		all, c.common.NextToken = append(all, page...), next
	}
	c.common.MaxResults = nil
	if want, next, err := l.page(c); err != nil || next != nil || len(want) != 7 || !slices.Equal(all, want) {
		t.Errorf("the pages have %v, and a call without a limit %v, error %v; want the same 7", all, want, err)
	}
}

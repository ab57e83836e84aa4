package object

import (
	"strings"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// minCachedPrefixes is the minimum number of common prefixes that makes a page worth caching.
const minCachedPrefixes = 32

// prefixPages caches the most recent pages that had only common prefixes. Each common prefix costs a seek in the
// metadata store, and file browsers and query engines list the same directories repeatedly. A page is valid until the
// next commit in the shard of its bucket.
type prefixPages struct {
	slots [8]atomic.Pointer[prefixPage]
	next  atomic.Uint32
}

// pageQuery holds all that a page of common prefixes depends on.
type pageQuery struct {
	bucket                   rows.BucketID
	shard                    kv.Shard
	index                    kv.Index
	prefix, delimiter, after string
	max                      int
}

type prefixPage struct {
	query pageQuery
	page  ListPage
}

func (c *prefixPages) get(q pageQuery) *ListPage {
	for i := range c.slots {
		if p := c.slots[i].Load(); p != nil && p.query == q {
			return new(p.page)
		}
	}
	return nil
}

func (c *prefixPages) add(q pageQuery, page *ListPage) {
	if len(page.Entries) > 0 || len(page.CommonPrefixes) < minCachedPrefixes {
		return
	}
	// The strings may point into the request's buffer, so clone them.
	q.prefix, q.delimiter, q.after = strings.Clone(q.prefix), strings.Clone(q.delimiter), strings.Clone(q.after)
	kept := ListPage{
		CommonPrefixes: page.CommonPrefixes, Truncated: page.Truncated, Next: page.Next, Region: page.Region,
	}
	c.slots[c.next.Add(1)%uint32(len(c.slots))].Store(&prefixPage{q, kept})
}

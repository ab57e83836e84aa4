package s3api

import (
	"bytes"
	"slices"
	"sync"

	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// listBuffer is reusable memory for the XML of a listing. A full page has 350 KiB; allocating that for each request
// would keep the garbage collector busy. It is the body stream of the response, which fasthttp closes when it was sent.
type listBuffer struct {
	bytes.Reader
	memory []byte
	pool   *sync.Pool
}

func (b *listBuffer) Close() error {
	b.pool.Put(b)
	return nil
}

// newListing returns a document of about size bytes in reusable memory. It must become the XML of the response.
func (r *request) newListing(root string, size int) *s3xml.Doc {
	b, ok := r.srv.listings.Get().(*listBuffer)
	if !ok {
		b = &listBuffer{pool: &r.srv.listings}
	}
	b.memory = slices.Grow(b.memory, size)
	// r.out is the response that r.ok returns. Sending it returns b to the pool.
	r.out.listing = b
	return s3xml.NewBuffer(b.memory, root)
}

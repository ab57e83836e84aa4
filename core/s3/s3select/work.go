package s3select

import "io"

// costs holds the limits on the work of a query. A step costs about as much as comparing a few bytes, so a CPU does
// some hundred million steps per second.
type costs struct {
	record     int64 // steps on one record
	free       int64 // steps of the query, in addition to perByte for each byte that it processes
	perByte    int64
	unpack     int64 // bytes that an archive may decompress to, in addition to unpackRate for each compressed byte
	unpackRate int64
}

func defaultCosts() costs {
	return costs{record: 1 << 28, free: 1 << 34, perByte: 256, unpack: 256 << 20, unpackRate: 256}
}

const (
	workBetween = 1 << 20         // steps and bytes between two calls of pause
	maxHeld     = 8 * MaxDocument // bytes of memory that the values of one document may take
)

// work tracks the cost of a query, and aborts the query when it exceeds its limits.
type work struct {
	costs
	pause func() error // called periodically; may be nil
	since int64        // steps since pause was last called
	spent int64        // steps spent on this record
	total int64
	held  int   // bytes of texts that are kept for the rest of an expression, or of the query
	err   error // why the query has to end
}

// spend counts n steps and reports whether to continue. A caller with little work left may ignore the result, because
// eval checks it too.
func (w *work) spend(n int) bool {
	w.spent += int64(n)
	if w.since += int64(n); w.since >= workBetween {
		w.checkpoint()
	}
	return w.err == nil
}

// checkpoint enforces the per-record step limit and calls pause. It stores a failure in w.err.
func (w *work) checkpoint() {
	w.since = 0
	if w.err == nil && w.spent > w.costs.record {
		w.err = errCost
	}
	if w.err == nil && w.pause != nil {
		w.err = w.pause()
	}
}

// next starts a record. read is the number of bytes processed so far.
func (w *work) next(read int64) error {
	w.total += w.spent
	w.spent = 0
	if w.err == nil && w.total > w.free+w.perByte*read {
		w.err = errCost
	}
	return w.err
}

var errCost = fail(codeCost, "The query takes too many steps for the object; make the expression simpler")

// eval returns the value of x.
func (e *env) eval(x expr) (value, error) {
	e.spend(1)
	if e.err != nil {
		return nil, e.err
	}
	v, err := x.eval(e)
	if s, ok := v.(string); ok { // charge for the caller's scan of the string
		e.spend(len(s) / 8)
	}
	if e.err != nil {
		return nil, e.err
	}
	return v, err
}

// text converts v to text.
func (e *env) text(v value) string {
	s := text(v)
	e.spend(len(s) / 8)
	return s
}

// hold counts the memory of v, if v is text that is retained.
func (w *work) hold(v value) error {
	if s, ok := v.(string); ok {
		w.held += len(s)
	}
	if w.held > maxHeld {
		return fail(codeRecordSize, "The expression keeps more than %d bytes", maxHeld)
	}
	return nil
}

// counted is a reader that counts the bytes read.
type counted struct {
	src  io.Reader
	n    int64
	work *work    // notified of each byte; may be nil
	raw  *counted // the compressed input, if there is any; then work is set too
}

func (c *counted) Read(p []byte) (int, error) {
	if c.work != nil && c.work.err != nil {
		return 0, c.work.err
	}
	if c.raw != nil && c.n > c.work.unpack+c.work.unpackRate*c.raw.n {
		return 0, fail(codeCompression, "The object decompresses to more than %d times its size", c.work.unpackRate)
	}
	n, err := c.src.Read(p)
	c.n += int64(n)
	if w := c.work; w != nil {
		if w.since += int64(n); w.since >= workBetween {
			w.checkpoint()
		}
	}
	return n, err
}

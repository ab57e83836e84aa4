package model

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// maxDelay is how long a write with an unknown outcome may still take effect. It exceeds the longest fault.
const maxDelay = 3 * time.Minute

// register models a value with one sequential writer. The zero value holds "", which stands for "does not exist".
type register struct {
	value     string // last acknowledged or read
	uncertain []uncertainWrite
}

type uncertainWrite struct {
	value string
	until time.Time
}

// write performs a write, and records its outcome.
func (r *register) write(value string, send func() reply) {
	start := time.Now()
	switch result := send(); {
	case result.ok():
		r.settle(value, start)
	case result.unknown():
		r.uncertain = append(r.uncertain, uncertainWrite{value, time.Now().Add(maxDelay)})
	}
}

// read performs a read, and returns an error if no order of the writes explains the result.
func (r *register) read(what string, get func() string) error {
	start := time.Now()
	got := get()
	if got != r.value {
		i := slices.IndexFunc(r.uncertain, func(w uncertainWrite) bool { return w.value == got })
		if i < 0 {
			return fmt.Errorf("%s is %q, want %q or one of the uncertain writes %v", what, got, r.value, r.uncertain)
		}
		r.uncertain = slices.Delete(r.uncertain, i, i+1) // a write takes effect only once
	}
	r.settle(got, start)
	return nil
}

// settle records that the register had a value at some moment after since.
func (r *register) settle(value string, since time.Time) {
	r.value = value
	r.uncertain = slices.DeleteFunc(r.uncertain, func(w uncertainWrite) bool { return w.until.Before(since) })
}

func TestRegisterAcceptsOnlyExplainableReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r register
		write := func(value string, status int) { r.write(value, func() reply { return reply{status: status} }) }
		read := func(value string, legal bool) {
			t.Helper()
			if err := r.read("the value", func() string { return value }); (err == nil) != legal {
				t.Errorf("reading %q: got %v, want legal=%v", value, err, legal)
			}
		}
		write("late", 503)
		write("lost", 0)
		write("rejected", 400)
		write("acknowledged", 200)
		read("", false)
		read("rejected", false)
		read("acknowledged", true)
		read("late", true)
		read("acknowledged", false)
		write("newer", 200)
		read("late", false)
		time.Sleep(2 * maxDelay)
		read("newer", true)
		read("lost", false)
	})
}

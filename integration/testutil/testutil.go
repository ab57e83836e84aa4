// Package testutil contains the helpers that the tests of all packages share: Must for errors that end a test, and
// Eventually for conditions that another goroutine or process makes true.
//
// The package needs only the standard library, and may import no package of the module, so that every test can use it.
// The helpers also work inside testing/synctest, where waiting takes no real time.
package testutil

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

// Timeout is how long Eventually waits. The value is far more than a busy machine needs, because its purpose is to
// report a hang, not to measure speed.
const Timeout = 2 * time.Minute

// Must fails the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("got error %v, want success", err)
	}
}

// MustGet is Must for a call that also returns a value. Go passes two results on only as the sole arguments, so the
// test is given in a second call:
//
//	f := testutil.MustGet(os.Open(name))(t)
func MustGet[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		Must(t, err)
		return v
	}
}

// Eventually calls ok until it returns true, and fails the test after Timeout. what describes the awaited state.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	EventuallySucceeds(t, what, func() error {
		if !ok() {
			return errors.New("the condition is false")
		}
		return nil
	})
}

// EventuallySucceeds calls try until it returns nil, and ends the test with the last error after Timeout.
func EventuallySucceeds(t testing.TB, what string, try func() error) {
	t.Helper()
	if err := Poll(Timeout, try); err != nil {
		t.Fatalf("waited %v for %q: %v", Timeout, what, err)
	}
}

// Poll calls try until it returns nil, and returns the last error after the timeout. The pause between calls grows
// with the time already waited, so short waits end quickly and long waits cost little.
func Poll(timeout time.Duration, try func() error) error {
	for start := time.Now(); ; {
		// Reading the clock first gives try a last call after the timeout, even if this process was suspended.
		waited := time.Since(start)
		err := try()
		if err == nil || waited >= timeout {
			return err
		}
		time.Sleep(min(max(waited/8, time.Millisecond), 250*time.Millisecond))
	}
}

// ClearAWSSettings removes the developer's own settings from the environment, because the SDKs read dozens of
// variables.
func ClearAWSSettings() {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
}

// ErrorCode returns the code of an error of the AWS SDK, the text of another error, and "" for nil.
func ErrorCode(err error) string {
	var api interface{ ErrorCode() string }
	switch {
	case err == nil:
		return ""
	case errors.As(err, &api):
		return api.ErrorCode()
	}
	return err.Error()
}

// Sleep waits for d. It returns false if ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

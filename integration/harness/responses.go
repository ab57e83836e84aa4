package harness

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// responsesDir is the environment variable with the directory where tests store the results of all operations.
// integration/responses reads them.
const responsesDir = "AUREOLE_TEST_RESPONSES"

// Response is an operation and the error code that it returned, or "" for success.
type Response struct{ Operation, Code string }

// RecordResponses stores which results the operations returned during a test. It does nothing if responsesDir is not
// set.
func RecordResponses(t testing.TB, responses map[Response]bool) {
	t.Helper()
	dir := os.Getenv(responsesDir)
	if dir == "" {
		return
	}
	var lines strings.Builder
	test, _, _ := strings.Cut(t.Name(), "/")
	for _, a := range slices.SortedFunc(maps.Keys(responses), func(a, b Response) int {
		return strings.Compare(a.Operation+" "+a.Code, b.Operation+" "+b.Code)
	}) {
		fmt.Fprintf(&lines, "%s %s %s\n", test, a.Operation, a.Code)
	}
	f, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(os.Getpid())), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(lines.String()); err != nil {
		t.Fatal(err)
	}
}

var (
	sampleDone   = regexp.MustCompile(`^aureole_s3_requests_total\{operation="(\w+)",status="[23]xx"\}$`)
	sampleFailed = regexp.MustCompile(`^aureole_s3_errors_total\{code="([\w.]+)",operation="(\w+)"\}$`)
)

// recordResponses reads the results from the metrics of a server.
func recordResponses(t testing.TB, s *Server) {
	t.Helper()
	if os.Getenv(responsesDir) == "" {
		return
	}
	time.Sleep(100 * time.Millisecond) // a request is counted shortly after its response
	samples, err := s.Metrics()
	if err != nil {
		t.Error(err)
	}
	responses := map[Response]bool{}
	for name, n := range samples {
		if m := sampleDone.FindStringSubmatch(name); m != nil && n > 0 {
			responses[Response{m[1], ""}] = true
		}
		if m := sampleFailed.FindStringSubmatch(name); m != nil && n > 0 {
			responses[Response{m[2], m[1]}] = true
		}
	}
	RecordResponses(t, responses)
}

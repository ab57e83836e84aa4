package harness

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// DuckDB runs a query, which may read s3:// URLs of the server as its root, and decodes the rows from JSON into the
// slice that rows points to. Booleans are strings there. The server must use plain HTTP, and the test the tag long.
func (s *Server) DuckDB(t testing.TB, query string, rows any) {
	t.Helper()
	script := fmt.Sprintf(`.output /dev/null
SET autoinstall_known_extensions = false;
LOAD httpfs;
CREATE SECRET (TYPE s3, KEY_ID '%s', SECRET '%s', REGION '%s', ENDPOINT '%s', URL_STYLE 'path', USE_SSL false);
.output
%s;
`, s.AccessKey, s.SecretKey, s.Region, s.Host, query)
	// conda-forge builds the extension itself, so it lacks the signature of DuckDB's makers.
	out := Run(t, Command{Path: Tool(t, "duckdb"), Args: []string{"-json", "-bail", "-unsigned"}, Stdin: script})
	if !strings.Contains(out, ":") { // no rows
		out = "[]"
	}
	if err := json.Unmarshal([]byte(out), rows); err != nil {
		t.Fatalf("DuckDB's result of %s: %v\n%s", query, err, clip(out))
	}
}

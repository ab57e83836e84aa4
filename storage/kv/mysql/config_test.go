package mysql_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

func TestBadURLsAreRefusedWithoutQuotingThem(t *testing.T) {
	for url, want := range map[string]string{
		"mysql://u:secret@h/d":                       "must not have a password",
		"mysql://u:secret%zz@h/d":                    "must have the form",
		"u:secret@tcp(h)/d":                          "must have the form",
		"mysql://u@h/d?password=secret":              "a parameter other than",
		"postgres://u@h/d":                           "must have the form",
		"mysql://h/d":                                "must have the form",
		"mysql://u@h":                                "must have the form",
		"mysql://u@h/d@replica":                      "must have the form",
		"mysql://u@h:65536/d":                        "port from 1 to 65535",
		"mysql://u@h/d?fence=no":                     "on or off",
		"mysql://u@h/d?connections=0":                "1 to 1024",
		"mysql://u@h/d?tls=off":                      "only allowed for loopback",
		"mysql://u@127.0.0.1/d?tls=off&fallback=h:1": "only allowed for loopback",
		"mysql://u@h/d?tls-ca=/dev/null":             "no PEM certificate",
		"mysql://u@h/d?password-file=/missing":       "no such file",
	} {
		_, err := mysql.Open(mysql.Config{URL: url, Cluster: "test"})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("Open of %s returned %v, want %q and no password", url, err, want)
		}
	}
}

func TestOpenNeedsNoDatabase(t *testing.T) {
	c := mysql.Config{URL: "mysql://u@127.0.0.1:1/d", Cluster: "test", Timeout: time.Second}
	s := testutil.MustGet(mysql.Open(c))(t)
	defer s.Close()
	if err := s.Health(t.Context()); !errors.Is(err, mysql.ErrUnreachable) || !errors.Is(err, kv.ErrUnavailable) {
		t.Errorf("Health without a server returned %v, want ErrUnreachable", err)
	}
}

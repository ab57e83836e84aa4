//go:build system

package jsonapi

import (
	"fmt"
	"os"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestQueuesAndTopics(t *testing.T) {
	python(t, start(t, "--egress-addresses", "127.0.0.1/32"), "boto3_messages.py")
}

func TestMessagesSurviveAKillAndARestore(t *testing.T) {
	s, backup := start(t), t.TempDir()
	python(t, s, "boto3_messages.py", "before_backup")
	s.Kill()
	testutil.Must(t, s.Start())
	testutil.MustGet(s.CLI("backup", backup, "--keys", "clear", "--rate", "0"))(t)
	s.Kill()
	s.SetData(t.TempDir())
	testutil.MustGet(s.CLI("restore", backup))(t)
	testutil.Must(t, s.Start())
	python(t, s, "boto3_messages.py", "after_restore")
}

func TestTopicsSendMail(t *testing.T) {
	// The address belongs to this process, so that the fixed port is free.
	relay := fmt.Sprintf("127.25.%d.%d:2525", os.Getpid()>>8&255, os.Getpid()&255)
	python(t, start(t, "--smtp-url", "smtp://"+relay, "--smtp-from", "sns@example.com"), "boto3_messages.py", "mail")
}

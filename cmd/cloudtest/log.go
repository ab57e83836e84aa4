package cloudtest

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
)

const (
	logTime    = "15:04:05.0000"
	printedLog = 16 << 10 // bytes
)

// logBuffer holds the log of all nodes, in the order of virtual time.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *logBuffer) logger(node string) *slog.Logger {
	shortTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
			return slog.String(a.Key, a.Value.Time().Format(logTime))
		}
		return a
	}
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{ReplaceAttr: shortTime})).With("on", node)
}

// firstPanic returns the first line about a panic from which a server has recovered, or "".
func (l *logBuffer) firstPanic() string {
	for line := range strings.Lines(l.String()) {
		if strings.Contains(line, "panic") {
			return line
		}
	}
	return ""
}

// report saves the log in a file that outlasts the test, and returns the end of the log and the file's name.
func (l *logBuffer) report() string {
	text := l.String()
	tail := text[max(0, len(text)-printedLog):]
	file, err := os.CreateTemp("", "cloudtest-*.log")
	if err == nil {
		_, err = file.WriteString(text)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return fmt.Sprintf("end of the log:\n%s\nthe whole log was not saved: %v", tail, err)
	}
	return fmt.Sprintf("end of the log:\n%s\nthe whole log is in %s", tail, file.Name())
}

package proxy

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// A file is rotated early at maxFile bytes. While MaxFiles await delivery, nothing more is logged.
const maxFile, MaxFiles = 1 << 20, 64

// LogFile is a finished file of a log.
type LogFile struct {
	ID   uint32 // random, and not 0
	Kind int    // such as balancer.AccessLogs
	End  time.Time
	Body []byte // compressed by gzip, unless the load balancer is of the classic type
}

// accessLog holds the lines that await delivery.
type accessLog struct {
	kind int
	// finished is called, with mu held, when a file is ready for delivery.
	finished func()

	mu       sync.Mutex
	settings balancer.AccessLog
	opened   time.Time
	body     *bytes.Buffer // content of the open file; nil if there is none
	writer   io.Writer     // writes to body, so it cannot fail
	files    []*LogFile
}

func (l *accessLog) configure(settings balancer.AccessLog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if settings != l.settings {
		l.finish()
	}
	l.settings = settings
}

func (l *accessLog) write(line string, compress bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.files) >= MaxFiles {
		return
	}
	if l.body == nil {
		l.body, l.opened = new(bytes.Buffer), time.Now()
		l.writer = l.body
		if compress {
			l.writer, _ = gzip.NewWriterLevel(l.body, gzip.BestSpeed)
		}
	}
	_, _ = io.WriteString(l.writer, line)
	if l.body.Len() >= maxFile {
		l.finish()
	}
}

// rotate finishes the open file if its interval is over, or if now is set.
func (l *accessLog) rotate(now bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if interval := time.Duration(max(l.settings.Minutes, 5)) * time.Minute; now ||
		l.opened.Before(time.Now().Truncate(interval)) {
		l.finish()
	}
}

func (l *accessLog) finish() {
	if l.body == nil {
		return
	}
	if w, ok := l.writer.(*gzip.Writer); ok {
		_ = w.Close()
	}
	l.files = append(l.files, &LogFile{rand.Uint32() | 1, l.kind, time.Now(), l.body.Bytes()})
	l.body, l.writer = nil, nil
	l.finished()
}

// next drops the file that has been delivered, and returns the oldest finished file, or nil.
func (l *accessLog) next(delivered uint32) *LogFile {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.files = slices.DeleteFunc(l.files, func(f *LogFile) bool { return f.ID == delivered }); len(l.files) == 0 {
		return nil
	}
	return l.files[0]
}

// logLine formats the access log entry as AWS does for the load balancer's type, and reports whether the log is
// gzipped.
func (x *exchange) logLine() (line string, compress bool) {
	if x.table.Balancer.Type == balancer.Network {
		return x.tlsLogLine(), true
	}
	target, times, request, agent, cipher, serverName := "-", "-1 -1 -1", "- - - ", "", "- -", ""
	now, received, sent := time.Now(), x.received.Load(), x.sent
	if x.target != nil {
		target = x.target.address(x.backend.Port)
	}
	if !x.responded.IsZero() { // a response is passed on as it comes
		// Request, target and response processing times, with 6 decimals for the classic type and otherwise 3.
		times = fmt.Sprintf("%.[1]*[2]f %.[1]*[3]f %.[1]*[4]f", either(x.classic(), 6, 3),
			x.forwarded.Sub(x.began).Seconds(), x.responded.Sub(x.forwarded).Seconds(), 0.0)
	}
	if r := x.request; r != nil {
		uri := either(r.URL.Path == callbackPath, callbackPath, r.URL.RequestURI()) // without an authorization code
		request, agent = fmt.Sprintf("%s %s://%s:%d%s %s", r.Method, scheme(x.listener.Protocol), x.hostname(),
			x.listener.Port, uri, r.Proto), r.UserAgent()
		if !x.classic() {
			received, sent = received+int64(len(request))+headerSize(r.Header), sent+headerSize(x.Header())
		}
	}
	if x.tls != nil {
		suite, version := describeTLS(x.tls)
		cipher, serverName = suite+" "+version, x.tls.ServerName
	}
	line = fmt.Sprintf("%s %s %s %s %s %s %s %d %d %s %s %s", now.UTC().Format(logTime), x.table.Balancer.Dimension(),
		x.client, target, times, code(x.status), code(x.targetStatus), received, sent, quote(request), quote(agent),
		cipher)
	if x.classic() || x.request == nil {
		return line + "\n", false
	}
	kind, group, priority, action, location := scheme(x.listener.Protocol), "-", -1, "", ""
	if x.status == http.StatusSwitchingProtocols {
		kind = strings.Replace(kind, "http", "ws", 1)
	} else if x.request.ProtoMajor == 2 {
		kind = "h2"
	}
	if x.pool != nil {
		group = "arn:aws:elasticloadbalancing:" + x.table.Region + ":" + x.pool.Account + ":" + x.pool.ID
	}
	if x.rule != nil {
		priority, action = x.rule.Priority, either(x.rule.Action.Response != nil, "fixed-response", "forward")
		if x.rule.Action.Redirect != nil {
			action, location = "redirect", x.Header().Get("Location")
		}
	}
	return fmt.Sprintf(`%s %s %s %s %s "-" %d %s %s %s "-" "%s" "%s" "-" "-" %s`+"\n", kind, line, group,
		quote(x.trace), quote(serverName), priority, x.began.UTC().Format(logTime), quote(action), quote(location),
		target, code(x.targetStatus), cmp.Or(x.conn().trace, "-")), true
}

func code(status int) string { return either(status == 0, "-", strconv.Itoa(status)) }

// quote truncates and quotes a log field, escaping quotation marks and line breaks.
func quote(text string) string {
	quoted := strconv.QuoteToASCII(cmp.Or(text[:min(len(text), 8<<10)], "-"))
	return `"` + strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `\x22`) + `"`
}

func headerSize(h http.Header) (n int64) {
	for name, values := range h {
		for _, v := range values {
			n += int64(len(name) + len(": \r\n") + len(v))
		}
	}
	return n
}

// describeTLS returns the cipher suite and the version, by their names in OpenSSL.
func describeTLS(s *tls.ConnectionState) (suite, version string) {
	name := tls.CipherSuiteName(s.CipherSuite)
	if s.Version < tls.VersionTLS13 {
		for _, r := range [][2]string{
			{"TLS_RSA_", ""}, {"TLS_", ""}, {"WITH_", ""}, {"AES_", "AES"}, {"CBC_", ""}, {"1305_SHA256", "1305"},
			{"_", "-"},
		} {
			name = strings.ReplaceAll(name, r[0], r[1])
		}
	}
	return name, strings.TrimSuffix(strings.Replace(tls.VersionName(s.Version), " ", "v", 1), ".0")
}

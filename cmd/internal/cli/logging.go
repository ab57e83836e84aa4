package cli

import (
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
)

// quietStart is how long a server started on a terminal logs only warnings. After that, a slow startup logs its
// progress.
const quietStart = 3 * time.Second

// serverLogger returns the server's logger, after logging a warning for each environment variable that looks like a
// setting but has no effect.
func (p *program) serverLogger(cfg config.Config) *slog.Logger {
	return p.warnOfVariables(newLogger(p.err, cfg))
}

func (p *program) warnOfVariables(log *slog.Logger) *slog.Logger {
	for _, name := range config.UnknownEnv(p.environ) {
		log.Warn("environment variable matches no setting", "name", name)
	}
	for _, variable := range p.environ {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "MINIO_") {
			log.Warn("a MinIO variable has no effect with this command; see "+awshttp.MinIOPage, "name", name)
		}
	}
	return log
}

// startLogger is like serverLogger. But on a terminal, where the banner describes the start, the default log has only
// warnings until endQuiet is called.
func (p *program) startLogger(cfg config.Config) (log *slog.Logger, endQuiet func()) {
	if !isTerminal(p.out) || !isTerminal(p.err) || cfg.LogFormat != "text" || cfg.LogLevel != "info" {
		return p.serverLogger(cfg), func() {}
	}
	level := new(slog.LevelVar)
	level.Set(slog.LevelWarn)
	timer := time.AfterFunc(quietStart, func() { level.Set(slog.LevelInfo) })
	return p.warnOfVariables(terminalLogger(p.err, level)), func() { timer.Stop(); level.Set(slog.LevelInfo) }
}

// progress returns the log in which a slow command reports its steps. Only a terminal gets them.
func (p *program) progress() *slog.Logger {
	if !isTerminal(p.err) {
		return slog.New(slog.DiscardHandler)
	}
	return terminalLogger(p.err, slog.LevelInfo)
}

// terminalLogger returns a log that omits the date and the level INFO.
func terminalLogger(w io.Writer, level slog.Leveler) *slog.Logger {
	shorten := func(_ []string, a slog.Attr) slog.Attr {
		switch {
		case a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime:
			return slog.String(a.Key, a.Value.Time().Format(time.TimeOnly))
		case a.Key == slog.LevelKey && a.Value.String() == slog.LevelInfo.String():
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: shorten}))
}

func newLogger(w io.Writer, cfg config.Config) *slog.Logger {
	var level slog.Level
	// Validate has checked the value
	_ = level.UnmarshalText([]byte(cfg.LogLevel))
	o := &slog.HandlerOptions{Level: level}
	if cfg.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}

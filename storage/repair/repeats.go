package repair

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// repeatEvery is the interval at which the same message about single blobs is logged for a device. If a device is down,
// all of its blobs cause errors. The first message is enough, and millions would hide all others.
const repeatEvery = time.Minute

// repeats rate-limits per-blob log messages. It logs a message the first time that it occurs for a device. Then it logs
// it once per repeatEvery, with the number of messages that were omitted.
type repeats struct {
	log *slog.Logger

	mu   sync.Mutex
	last map[repeatKey]repeat
}

type repeatKey struct {
	msg    string // always a constant, so the map remains small
	device blobref.DeviceID
}

type repeat struct {
	at    time.Time
	since int // messages omitted since the last one was logged
}

// logLimited logs msg for a device, unless this was done recently.
func (r *repeats) logLimited(ctx context.Context, level slog.Level, msg string, device blobref.DeviceID, args ...any) {
	now := time.Now()
	r.mu.Lock()
	if r.last == nil {
		r.last = make(map[repeatKey]repeat)
	}
	key := repeatKey{msg, device}
	l, again := r.last[key]
	if again && now.Sub(l.at) < repeatEvery {
		l.since++
		r.last[key] = l
		r.mu.Unlock()
		return
	}
	r.last[key] = repeat{at: now}
	r.mu.Unlock()
	args = append(args, "device", device)
	if l.since > 0 {
		args = append(args, "left_out", l.since)
	}
	r.log.Log(ctx, level, msg, args...)
}

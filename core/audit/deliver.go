package audit

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Put stores an object.
type Put func(ctx context.Context, key string, body []byte) error

// Deliver passes the records that have not been delivered yet to put, as objects with CloudTrail's keys and content.
// After an error or a crash it begins again at the same record, and so with the same keys. Only one call may run at a
// time.
func (l *Log) Deliver(ctx context.Context, put Put) error {
	l.mu.Lock()
	accounts := slices.Sorted(maps.Keys(l.accounts))
	l.mu.Unlock()
	for _, account := range accounts {
		if err := l.deliverAccount(ctx, account, put); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) deliverAccount(ctx context.Context, account string, put Put) error {
	var done Position
	cursor := filepath.Join(l.dir, account, "delivered")
	if text, err := os.ReadFile(cursor); err != nil || json.Unmarshal(text, &done) != nil {
		done = Position{} // delivering twice is better than not delivering
	}
	for _, end := range l.files(account) {
		if end.File < done.File || end.Position == done || end.Offset == 0 {
			continue
		}
		data, err := end.read()
		if err != nil {
			return err
		}
		if end.File == done.File {
			data = data[max(0, min(int64(len(data)), done.Offset)):]
		}
		if err := deliver(ctx, data, put); err != nil {
			return fmt.Errorf("audit: %w", err)
		}
		text, _ := json.Marshal(end.Position) // encoding numbers cannot fail
		if err = os.WriteFile(cursor+".tmp", text, 0o600); err == nil {
			err = os.Rename(cursor+".tmp", cursor)
		}
		if err != nil {
			return fmt.Errorf("audit: %w", err)
		}
	}
	return nil
}

// deliver stores lines as one object for each account and day.
func deliver(ctx context.Context, lines []byte, put Put) error {
	names, records := map[string]string{}, map[string][]json.RawMessage{} // by prefix
	for line := range bytes.Lines(lines) {
		var r Record
		if json.Unmarshal(line, &r) != nil {
			continue
		}
		prefix := "AWSLogs/" + r.Account + "/CloudTrail/" + r.Region + r.Time.Format("/2006/01/02/")
		if names[prefix] == "" {
			names[prefix] = fmt.Sprintf("%s_CloudTrail_%s_%sZ_%.16s.json.gz", r.Account, r.Region,
				r.Time.Format("20060102T1504"), strings.ReplaceAll(r.ID, "-", ""))
		}
		records[prefix] = append(records[prefix], line)
	}
	for prefix, name := range names {
		var body bytes.Buffer
		w := gzip.NewWriter(&body)
		if err := errors.Join(json.NewEncoder(w).Encode(map[string]any{"Records": records[prefix]}),
			w.Close()); err != nil {
			return err
		}
		if err := put(ctx, prefix+name, body.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

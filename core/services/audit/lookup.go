package audit

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	maxPageBytes = 1 << 20  // a page ends early at this size
	maxScanned   = 32 << 20 // bytes of files after which a search returns what it has found so far
)

// Query selects an account's records, newest first. Nodes send queries to each other as JSON.
type Query struct {
	Account    string
	Before     string    // Next of the previous page; empty for the first page
	Start, End time.Time // bounds of the records' times, both included; zero means none
	Key, Value string    // an attribute of CloudTrail's LookupEvents, such as EventName; empty means all records
	Limit      int       // records
}

// Page holds all records that match a query between its Before and Next. It may be empty although more records follow.
type Page struct {
	Entries []Entry
	Next    string // empty if there are no older records

	bytes int
}

// Entry is a record in a Page.
type Entry struct {
	Key  string // orders the records of all nodes by time: 12 hex digits of milliseconds, and the ID
	Text []byte // the record in JSON
}

// Record returns the record without its parameters and its response. It returns false if the text is damaged.
func (e Entry) Record() (*Record, bool) { return decode(e.Text) }

func keyOfMillis(millis int64) string { return fmt.Sprintf("%012x", max(millis, 0)) }

// keyOfID returns the key of a record whose ID is a UUID of version 7.
func keyOfID(id string) string { return id[:8] + id[9:13] + id }

func millisOf(key string) int64 {
	millis, _ := strconv.ParseInt(key[:12], 16, 64) // a damaged key gives 0
	return millis
}

// keyOf returns the key of a line without decoding the line. Client-controlled names appear only between the fields
// eventTime and eventID, and quotes in values are escaped.
func keyOf(line []byte) string {
	const idMember, timeMember = `"eventID":"`, `"eventTime":"`
	var id []byte
	if at := bytes.LastIndex(line, []byte(idMember)); at >= 0 {
		id, _, _ = bytes.Cut(line[at+len(idMember):], []byte(`"`))
	}
	// id[14] is the UUID's version digit.
	if len(id) == 36 && id[14] == '7' {
		return keyOfID(string(id))
	}
	_, text, _ := bytes.Cut(line, []byte(timeMember)) // the IDs of earlier versions are random
	text, _, _ = bytes.Cut(text, []byte(`"`))
	t, _ := time.Parse(time.RFC3339, string(text)) // a record without a time comes last
	return keyOfMillis(t.UnixMilli()) + string(id)
}

// add inserts an entry, and drops the oldest entries if the page is then too large.
func (p *Page) add(e Entry, limit int) {
	if e.Key < p.Next {
		return
	}
	at, found := slices.BinarySearchFunc(p.Entries, e, func(a, b Entry) int { return strings.Compare(b.Key, a.Key) })
	if found && bytes.Equal(p.Entries[at].Text, e.Text) { // from a log and from its copy
		return
	}
	p.Entries, p.bytes = slices.Insert(p.Entries, at, e), p.bytes+len(e.Text)
	for len(p.Entries) > 1 && (len(p.Entries) > limit || p.bytes > maxPageBytes) {
		p.dropOldest()
		p.Next = p.Entries[len(p.Entries)-1].Key
	}
}

// merge adds the page that another log has returned for the same query.
func (p *Page) merge(other Page, limit int) {
	p.endAt(other.Next)
	for _, e := range other.Entries {
		p.add(e, limit)
	}
}

// endAt truncates the page at a key. Earlier records go on the next page.
func (p *Page) endAt(key string) {
	p.Next = max(p.Next, key)
	for len(p.Entries) > 0 && p.Entries[len(p.Entries)-1].Key < p.Next {
		p.dropOldest()
	}
}

func (p *Page) dropOldest() {
	last := len(p.Entries) - 1
	p.Entries, p.bytes = p.Entries[:last], p.bytes-len(p.Entries[last].Text)
}

// Lookup returns a page of the records in this log.
func (l *Log) Lookup(ctx context.Context, q Query) (p Page, err error) {
	unlock, err := acquire(ctx, l.searching) // one search at a time bounds their memory
	if err != nil {
		return p, fmt.Errorf("audit: %w", err)
	}
	defer unlock()
	scanned, needle := int64(0), q.needle()
	for _, f := range l.candidates(q) {
		// f.last is the time of the file's newest record in milliseconds, or 0 if it is not known yet.
		if f.last != 0 {
			// This file and the remaining files have only keys before horizon.
			horizon := keyOfMillis(f.last + 1)
			if horizon <= p.Next || scanned > maxScanned && (q.Before == "" || horizon < q.Before) {
				p.endAt(horizon)
				break
			}
		}
		data, err := l.read(&f.file, 0, f.size)
		if err != nil && !l.reachable(f.path) {
			continue
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return p, fmt.Errorf("audit: %w", err)
		}
		scanned += f.size
		times := q.scan(&p, data, needle)
		if f.last == 0 {
			l.mu.Lock()
			if f.original.size == f.size { // a replicated file may have grown during the search
				f.original.first, f.original.last = times.first, times.last
			}
			l.mu.Unlock()
		}
	}
	return p, nil
}

// candidate is a file as it was when a search began.
type candidate struct {
	file
	original *file
}

// candidates returns the files that may have records for q: first those whose times are not known, then the newest.
func (l *Log) candidates(q Query) (all []candidate) {
	l.mu.Lock()
	// The account "" has the files of earlier releases, which mix all accounts.
	for _, f := range append(l.accounts[""].files(), l.accounts[q.Account].files()...) {
		if f.size > 0 && (f.last == 0 ||
			f.last/1000 >= q.Start.Unix() && (q.Before == "" || keyOfMillis(f.first) < q.Before)) {
			all = append(all, candidate{*f, f})
		}
	}
	l.mu.Unlock()
	// An unknown time (0) wraps around to the maximum, and so sorts first.
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(uint64(b.last-1), uint64(a.last-1)) })
	return all
}

// scan adds the matching records in the content of a file to a page. It returns the time range of all the file's
// records.
func (q *Query) scan(p *Page, data, needle []byte) (times file) {
	for len(data) > 0 {
		start := bytes.LastIndexByte(data[:len(data)-1], '\n') + 1
		line := bytes.TrimSpace(data[start:])
		data = data[:start]
		key := keyOf(line)
		times.include(millisOf(key))
		if key < p.Next || q.Before != "" && key >= q.Before || !bytes.Contains(line, needle) {
			continue
		}
		if r, ok := decode(line); ok && q.matches(r) {
			p.add(Entry{key, bytes.Clone(line)}, q.Limit)
		}
	}
	return times
}

var neverEscaped = regexp.MustCompile(`^[\w .:/@+=,-]+$`)

// needle returns bytes that every matching line has, so that most other lines need not be decoded.
func (q *Query) needle() []byte {
	switch {
	case q.Key == "ReadOnly":
		return []byte(`"readOnly":` + q.Value)
	case neverEscaped.MatchString(q.Value):
		return []byte(q.Value + `"`)
	}
	return []byte(`"recipientAccountId":"` + q.Account)
}

func (q *Query) matches(r *Record) bool {
	if r.Account != q.Account || r.Time.Unix() < q.Start.Unix() || !q.End.IsZero() && r.Time.After(q.End) {
		return false
	}
	for _, res := range r.Resources {
		if q.Key == "ResourceType" && q.Value == res.Type ||
			q.Key == "ResourceName" && (q.Value == res.ARN || q.Value == LastName(res.ARN)) {
			return true
		}
	}
	return q.Key == "" || q.Value == map[string]string{
		"EventId": r.ID, "EventName": r.Name, "ReadOnly": strconv.FormatBool(r.ReadOnly),
		"Username": LastName(r.Identity.ARN), "EventSource": r.Source, "AccessKeyId": r.Identity.AccessKeyID,
	}[q.Key]
}

// LastName returns the name or id that an ARN ends with.
func LastName(arn string) string { return arn[strings.LastIndexAny(arn, ":/")+1:] }

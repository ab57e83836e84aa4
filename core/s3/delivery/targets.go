package delivery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// Kind is the kind of a target.
type Kind string

// The kinds.
const (
	Webhook Kind = "webhook" // receives each message in a POST request
	NATS    Kind = "nats"    // receives each message on a subject
	SQS     Kind = "sqs"     // receives each message in a queue
	S3      Kind = "s3"      // stores replicas of objects
)

// Target is another system that this server sends data to. The meaning of some fields depends on the kind.
type Target struct {
	Name    string
	Kind    Kind
	URL     string // URL of the webhook, the NATS server, the queue, or the S3 endpoint
	Subject string // NATS
	// NATS: the subject belongs to a JetStream stream, which confirms that it has stored the message
	Stream    bool
	Bucket    string     // S3; "" means the name of the target
	Region    string     // SQS, S3; "" means us-east-1
	AccessKey string     // SQS, S3; NATS: user
	Secret    iam.Secret // SQS, S3: secret key; NATS: password, or token if there is no user; webhook: bearer token
	Accounts  []string   // ids of the accounts that may use it, or only AllAccounts
	Bandwidth int64      // S3: replication bytes per second per node; 0 is unlimited
	Created   time.Time

	unprefixed string // account whose replica keys get no account ID prefix; see keyOf
}

// Target limits.
const (
	maxName = 63
	maxText = 2048
	// MaxTargets is the maximum number of targets.
	MaxTargets = 1000
)

// Targets stores the targets.
type Targets struct {
	// Network carries the HTTP requests to the targets. Set it before passing Targets to a constructor.
	Network platform.Network

	store    kv.Store
	sealer   *iam.Sealer
	operator string
}

// NewTargets returns the targets of a store. operator is the id of the account that runs the server.
func NewTargets(store kv.Store, sealer *iam.Sealer, operator string) *Targets {
	return &Targets{store: store, sealer: sealer, operator: operator}
}

// row is a target as it is stored.
type row struct {
	Kind      Kind
	URL       string
	Subject   string   `json:",omitempty"`
	Stream    bool     `json:",omitempty"`
	Bucket    string   `json:",omitempty"`
	Region    string   `json:",omitempty"`
	AccessKey string   `json:",omitempty"`
	Sealed    []byte   `json:",omitempty"`
	Accounts  []string `json:",omitempty"` // missing in rows of older versions
	Bandwidth int64    `json:",omitempty"`
	// Plain stores Target.unprefixed.
	Plain   string `json:",omitempty"`
	Created time.Time
}

// RowPrefix is the key prefix of target rows.
const RowPrefix = ctlTarget

// Rows of the control shard.
const ctlTarget = "rm.t" // name -> schema byte, row as JSON

const schema = 1

var errSchema = errors.New("delivery: target of a newer schema")

func targetKey(name string) []byte { return append([]byte(ctlTarget), name...) }

// validate returns an error if a field is invalid.
func (t *Target) validate() error {
	bad := func(format string, args ...any) error { return errs.New(errs.Invalid, "", format, args...) }
	if t.Name == "" || len(t.Name) > maxName ||
		strings.Trim(t.Name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.") != "" {
		return bad("the name %q is not 1 to %d letters, digits, dots, hyphens or underscores", t.Name, maxName)
	}
	for _, s := range [...]string{t.URL, t.Subject, t.Bucket, t.Region, t.AccessKey, t.Secret.Reveal()} {
		if len(s) > maxText || strings.ContainsAny(s, "\r\n\x00") {
			return bad("a field has more than %d bytes, or more than one line", maxText)
		}
	}
	u, err := url.Parse(t.URL)
	if err != nil || u.Host == "" || u.User != nil {
		return bad("the URL %q must have a host and no password", t.URL)
	}
	schemes := map[Kind][]string{
		Webhook: {"http", "https"}, SQS: {"http", "https"}, S3: {"http", "https"}, NATS: {"nats", "tls", "ws", "wss"},
	}[t.Kind]
	if schemes == nil {
		return bad("the kind %q must be webhook, nats, sqs or s3", t.Kind)
	}
	known := false
	for _, s := range schemes {
		known = known || u.Scheme == s
	}
	switch {
	case !known:
		return bad("the URL of a %s target must begin with %s", t.Kind, strings.Join(schemes, ", "))
	case t.Bandwidth != 0 && (t.Kind != S3 || t.Bandwidth < minBandwidth):
		return bad("only an s3 target can have a bandwidth limit, which must be at least %d bytes per second",
			minBandwidth)
	case t.Kind == NATS && (t.Subject == "" || strings.ContainsAny(t.Subject, " \t*>")):
		return bad("a NATS target needs a subject without wildcards")
	case (t.Kind == SQS || t.Kind == S3) && (t.AccessKey == "" || t.Secret.Reveal() == ""):
		return bad("an access key and its secret are needed")
	}
	return t.checkAccounts()
}

// Put stores a target. It replaces the target of the same name.
func (ts *Targets) Put(ctx context.Context, t Target) error {
	if err := t.validate(); err != nil {
		return err
	}
	all, err := ts.List(ctx)
	if err != nil {
		return err
	}
	replaces := slices.ContainsFunc(all, func(old Target) bool { return old.Name == t.Name })
	if len(all) >= MaxTargets && !replaces {
		return errs.New(errs.Limit, "", "there are %d targets already", MaxTargets)
	}
	r := row{Kind: t.Kind, URL: t.URL, Subject: t.Subject, Stream: t.Stream, Bucket: t.Bucket, Region: t.Region,
		AccessKey: t.AccessKey, Accounts: t.Accounts, Plain: t.unprefixedAccount(all), Bandwidth: t.Bandwidth,
		Created: time.Now().UTC().Truncate(time.Second)}
	if t.Secret.Reveal() != "" {
		r.Sealed = ts.sealer.Seal(sealContext(t.Name), t.Secret)
	}
	data, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("delivery: %w", err)
	}
	var b kv.Batch
	b.Put(targetKey(t.Name), append([]byte{schema}, data...))
	_, err = ts.store.Commit(ctx, kv.Control, &b)
	return err
}

// sealContext returns the context that a target's secret is encrypted with, so that it cannot be decrypted as the
// secret of another row.
func sealContext(name string) string { return "remote.target " + name }

// Get returns a target, or an error of kind NotFound if there is none.
func (ts *Targets) Get(ctx context.Context, name string) (Target, error) {
	v, err := ts.store.Get(ctx, kv.Control, targetKey(name))
	if errors.Is(err, kv.ErrNotFound) {
		return Target{}, noTarget(name)
	} else if err != nil {
		return Target{}, err
	}
	return ts.decode(name, v.Data)
}

func (ts *Targets) decode(name string, data []byte) (Target, error) {
	if len(data) == 0 || data[0] != schema {
		return Target{}, errSchema
	}
	var r row
	if err := json.Unmarshal(data[1:], &r); err != nil {
		return Target{}, fmt.Errorf("delivery: target %s: %w", name, err)
	}
	t := Target{Name: name, Kind: r.Kind, URL: r.URL, Subject: r.Subject, Stream: r.Stream, Bucket: r.Bucket,
		Region: r.Region, AccessKey: r.AccessKey, Accounts: r.Accounts, unprefixed: r.Plain, Created: r.Created,
		Bandwidth: r.Bandwidth}
	if t.Accounts == nil { // a row of an older version
		t.Accounts, t.unprefixed = []string{AllAccounts}, ts.operator
	}
	if r.Sealed != nil {
		var err error
		if t.Secret, err = ts.sealer.Open(sealContext(name), r.Sealed); err != nil {
			return Target{}, fmt.Errorf("delivery: secret of target %s: %w", name, err)
		}
	}
	return t, nil
}

func noTarget(name string) error { return errs.New(errs.NotFound, "", "there is no target %q", name) }

// List returns all targets, sorted by name.
func (ts *Targets) List(ctx context.Context) ([]Target, error) {
	view, err := ts.store.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	it := view.Scan(kv.ScanOptions{Lower: []byte(ctlTarget), Upper: keys.PrefixEnd([]byte(ctlTarget))})
	var all []Target
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var t Target
		if t, err = ts.decode(string(it.Key()[len(ctlTarget):]), it.Value()); err == nil {
			all = append(all, t)
		}
	}
	return all, errors.Join(err, it.Close())
}

// Delete deletes a target. It returns an error of kind NotFound if there is none.
func (ts *Targets) Delete(ctx context.Context, name string) error {
	if _, err := ts.store.Get(ctx, kv.Control, targetKey(name)); errors.Is(err, kv.ErrNotFound) {
		return noTarget(name)
	} else if err != nil {
		return err
	}
	var b kv.Batch
	b.Delete(targetKey(name))
	_, err := ts.store.Commit(ctx, kv.Control, &b)
	return err
}

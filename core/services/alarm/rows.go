package alarm

import (
	"bytes"
	"encoding/base64"
	"encoding/json"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The prefixes of rows; see the package comment. All have the same length.
const (
	alarmPrefix   = "alarm.a"
	pendingPrefix = "alarm.p"
	historyPrefix = "alarm.h"
)

// Quota limits the alarms of an account.
var Quota = quota.Define(quota.Spec{Name: "alarms", Default: 5000, Reason: "LimitExceeded", Counter: "alarm.n*"})

var (
	alarms = table.Table[Alarm]{
		Prefix: alarmPrefix, Quota: Quota, Service: "cloudwatch", Authority: alarmAuthority,
		Resources: func(a *Alarm, found func(string, tags.Set)) { found("alarm:"+a.Name, tags.FromMap(a.Tags)) },
		Usage:     (*Alarm).usage,
	}
	queues     = table.Table[[]pending]{Prefix: pendingPrefix, NoAuthority: true}
	events     = table.Table[Event]{Prefix: historyPrefix, NoAuthority: true}
	references = table.Table[struct{}]{Prefix: "alarm.r", NoAuthority: true}
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(billed(),
		alarms.Declaration(), queues.Declaration(), events.Declaration(), references.Declaration())
}

const accountLength = 12

// id identifies an alarm: its account, followed by its name.
type id string

func (i id) account() string { return string(i[:accountLength]) }
func (i id) name() string    { return string(i[accountLength:]) }

func toJSON(v any) string {
	text, _ := json.Marshal(v) // all numbers of this package are finite
	return string(text)
}

func below(prefix string) kv.ScanOptions {
	return kv.ScanOptions{Lower: []byte(prefix), Upper: keys.PrefixEnd([]byte(prefix))}
}

func tokenOf(row []byte) string { return base64.RawURLEncoding.EncodeToString(row) }

// rowOf returns the row that a token names, which must be within the bounds.
func rowOf(token string, bounds kv.ScanOptions) ([]byte, error) {
	row, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || bytes.Compare(row, bounds.Lower) < 0 || bytes.Compare(row, bounds.Upper) >= 0 {
		return nil, errs.New(errs.Invalid, metric.InvalidToken, "The next token is not valid.")
	}
	return row, nil
}

package alarm

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The prefixes of rows; see the package comment. All have the same length.
const (
	alarmPrefix   = "alarm.a"
	pendingPrefix = "alarm.p"
	historyPrefix = "alarm.h"
	counterPrefix = "alarm.n"
)

const schema controlstore.Schema = 1

const accountLength = 12

// id identifies an alarm: its account, followed by its name.
type id string

func (i id) account() string          { return string(i[:accountLength]) }
func (i id) row(prefix string) []byte { return []byte(prefix + string(i)) }
func (a *Alarm) id() id               { return id(a.Account + a.Name) }

func toJSON(v any) string {
	text, _ := json.Marshal(v) // all numbers of this package are finite
	return string(text)
}

func encode(record any) []byte { return append([]byte{byte(schema)}, toJSON(record)...) }

func decode(data []byte, record any) error {
	text, err := schema.Open(data)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, record)
}

// load returns the record in a row, or the zero value if there is no such row. It gives b the condition that the row
// stays as it is.
func load[T any](v kv.View, b *kv.Batch, row []byte) (record T, _ error) {
	value, err := v.Get(row)
	if b.IfRevision(row, value.Revision); errors.Is(err, kv.ErrNotFound) {
		return record, nil
	} else if err == nil {
		err = decode(value.Data, &record)
	}
	return record, err
}

func below(prefix string) kv.ScanOptions {
	return kv.ScanOptions{Lower: []byte(prefix), Upper: keys.PrefixEnd([]byte(prefix))}
}

// each calls f with the alarms within the bounds, until f returns false.
func each(v kv.View, bounds kv.ScanOptions, f func(*Alarm) bool) (err error) {
	it := v.Scan(bounds)
	for ok := it.First(); ok; ok = it.Next() {
		a := new(Alarm)
		if err = decode(it.Value(), a); err != nil || !f(a) {
			break
		}
	}
	return errors.Join(err, it.Close())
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

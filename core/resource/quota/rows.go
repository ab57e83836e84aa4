package quota

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Row key prefixes; see the package comment. LimitsPrefix starts with "s3." because S3 was the first service with
// quotas.
const (
	RowPrefix     = "quota."
	LimitsPrefix  = "s3.q"
	CounterPrefix = RowPrefix + "u"
	DefinedPrefix = RowPrefix + "n" // the counters of Define, unless the Spec names another key
	RecountPrefix = RowPrefix + "r"
)

const schema controlstore.Schema = 1

func countersOf(name Name) string { return CounterPrefix + name.String() + "/" }
func recountRow(name Name) []byte { return []byte(RecountPrefix + name.String()) }

func counterRow(account string, name Name) []byte {
	// Only quotas from Define have a key pattern, in which * stands for the account.
	if name.spec.Counter != "" {
		return []byte(strings.Replace(name.spec.Counter, "*", account, 1))
	}
	return []byte(countersOf(name) + account)
}

// accountOf returns the account whose limits a row holds. Older stores keep configurations of buckets below the same
// prefix.
func accountOf(row []byte) (account string, ok bool) {
	id, ok := bytes.CutPrefix(row, []byte(LimitsPrefix))
	// An account ID is 12 digits.
	if !ok || len(id) != len(SystemAccount) || len(bytes.Trim(id, "0123456789")) > 0 {
		return "", false
	}
	return string(id), true
}

// OwnerOfLimits is the controlstore.Family.Owner of the rows with LimitsPrefix.
func OwnerOfLimits(row, _ []byte) string {
	account, _ := accountOf(row)
	return account
}

// storedLimits is the stored form of an account's limit overrides, keyed by fieldOf.
type storedLimits = map[string]int64

// fieldOf returns the key of a quota in the record of an account's limits.
func fieldOf(name Name) string {
	if name.hasShortName() {
		return name.String()[:1]
	}
	return name.String()
}

// getFields reads the record of an account's limits. It keeps the fields that only a newer release knows.
func getFields(v kv.View, row []byte) (map[string]int64, kv.Index, error) {
	value, err := v.Get(row)
	if errors.Is(err, kv.ErrNotFound) {
		return map[string]int64{}, 0, nil
	} else if err != nil {
		return nil, 0, err
	}
	fields, err := decodeFields(value.Data)
	return fields, value.Revision, err
}

func encodeFields(fields map[string]int64) []byte {
	data := msgp.AppendMapHeader([]byte{byte(schema)}, uint32(len(fields)))
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		data = msgp.AppendInt64(msgp.AppendString(data, key), fields[key])
	}
	return data
}

func decodeFields(data []byte) (map[string]int64, error) {
	data, err := schema.Open(data)
	if err != nil {
		return nil, err
	}
	fields := map[string]int64{}
	n, data, err := msgp.ReadMapHeaderBytes(data)
	for ; n > 0 && err == nil; n-- {
		var key string
		if key, data, err = msgp.ReadStringBytes(data); err == nil {
			fields[key], data, err = msgp.ReadInt64Bytes(data)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", controlstore.ErrMalformed, err)
	}
	return fields, nil
}

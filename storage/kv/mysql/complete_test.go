//go:build system

package mysql_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

// churn puts, replaces and deletes keys of shard 1 in shared transactions. The key "last" exists afterwards.
func churn(t *testing.T, s *mysql.Store) {
	var writers sync.WaitGroup
	for range 8 {
		writers.Go(func() {
			for range 15 {
				n := 10 + rand.N(20)
				b := put(fmt.Sprint(n), "")
				b.Put([]byte("last"), nil)
				b.Add(fmt.Append(nil, "count", n), 1)
				b.Delete(fmt.Append(nil, n+1))
				b.DeleteRange(fmt.Append(nil, n+2), fmt.Append(nil, n+4))
				if _, err := s.Commit(t.Context(), 1, b); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
}

const withoutOneKey = "DELETE FROM kv WHERE shard = 1 AND k > x'03' ORDER BY k LIMIT 1"

func TestPartialImportIsRefusedUntilComplete(t *testing.T) {
	t.Parallel()
	url := server.NewDatabase(t)
	running := create(t, url)
	churn(t, running)
	server.Exec(t, url, "CREATE TABLE dump LIKE kv; INSERT INTO dump SELECT * FROM kv")
	const brokenOff = "DELETE FROM kv WHERE shard = 1 AND k >= CONCAT(x'03', 'last')"
	for _, loss := range []string{brokenOff, brokenOff + " OR shard > 1", withoutOneKey} {
		server.Exec(t, url, loss)
		s := open(t, config(url))
		wantError(t, "the first read after "+loss, errorOf(s.Get(t.Context(), 1, []byte("last"))), mysql.ErrEmpty)
		wantRefused(t, s, mysql.ErrEmpty)
		wantRefused(t, running, mysql.ErrEmpty) // which has not seen a complete database since its first failure
		server.Exec(t, url, "REPLACE INTO kv SELECT * FROM dump")
		testutil.Must(t, s.Health(t.Context()))
		testutil.MustGet(s.Get(t.Context(), 1, []byte("last")))(t)
	}
}

func TestFormerFormatIsConvertedOnlyWithAllShards(t *testing.T) {
	t.Parallel()
	url := server.NewDatabase(t)
	churn(t, create(t, url))
	server.Exec(t, url, `DELETE FROM kv WHERE k = x'04';
		UPDATE kv SET v = CONCAT(SUBSTRING_INDEX(v, 'format', 1), 'format 1') WHERE k = x'00';
		UPDATE kv SET shard = 999 WHERE shard = 2`)
	s := open(t, config(url))
	wantRefused(t, s, mysql.ErrEmpty)
	server.Exec(t, url, "UPDATE kv SET shard = 2 WHERE shard = 999")
	testutil.Must(t, s.Health(t.Context()))
	wantError(t, "a read after the conversion", errorOf(s.Get(t.Context(), 1, []byte("missing"))), kv.ErrNotFound)
	server.Exec(t, url, withoutOneKey)
	wantRefused(t, open(t, config(url)), mysql.ErrEmpty)
}

func TestCommitRaisesACompatibleFormat(t *testing.T) {
	t.Parallel()
	url := server.NewDatabase(t)
	churn(t, create(t, url))
	server.Exec(t, url, "UPDATE kv SET v = REPLACE(v, 'format 7', 'format 6') WHERE k = x'00'")
	churn(t, open(t, config(url)))
	server.Exec(t, url, "DELETE FROM kv WHERE shard = 1 AND k = x'00' AND v NOT LIKE '%format 7%'")
	testutil.Must(t, open(t, config(url)).Health(t.Context()))
}

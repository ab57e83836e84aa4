//go:build vitess

package mysql_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/mysqltest"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

func TestVitessStore(t *testing.T) {
	v := mysqltest.StartVitess(t)
	url, primaries := v.URLs[0], []int{v.Primary(t, "-80"), v.Primary(t, "80-")}
	t.Run("WithoutTable", func(t *testing.T) { wantRefused(t, open(t, config(url)), mysql.ErrEmpty) })
	create(t, url)
	emptied := func() string {
		for _, machine := range primaries {
			v.Run(t, "sql", machine, "TRUNCATE vt_aureole.kv")
		}
		return url
	}
	t.Run("Refusals", func(t *testing.T) {
		wantRefused(t, open(t, config(url+"&fence=off")), mysql.ErrUnsafe)
		s := open(t, mysql.Config{URL: emptied(), Cluster: "test"}) // with enough shards for both primaries
		testutil.Must(t, s.Create(t.Context()))
		for _, machine := range primaries {
			for setting, safe := range map[string]string{
				"sync_relay_log": "1", "sync_binlog": "1", "rpl_semi_sync_source_wait_no_replica": "1",
				"transaction_isolation": "'REPEATABLE-READ'",
			} {
				v.Run(t, "sql", machine, "SET GLOBAL "+setting+" = 0")
				wantError(t, "Health without "+setting, s.Health(t.Context()), mysql.ErrUnsafe)
				v.Run(t, "sql", machine, "SET GLOBAL "+setting+" = "+safe)
			}
		}
		testutil.Must(t, s.Health(t.Context()))
		emptied()
		wantRefused(t, s, mysql.ErrEmpty)
	})
	t.Run("Bulk", func(t *testing.T) { testBulk(t, emptied()) })
	t.Run("Interface", func(t *testing.T) { kvtest.RunExternal(t, engine(t, emptied), mysql.MaxKeyLen) })
	t.Run("Model", func(t *testing.T) { kvtest.RunModel(t, engine(t, emptied), flags) })
	t.Run("Linear", func(t *testing.T) { kvtest.RunLinear(t, engine(t, emptied), flags) })
	t.Run("AsynchronousReplication", func(t *testing.T) {
		s := create(t, emptied())
		v.Run(t, "ctl", "SetKeyspaceDurabilityPolicy", "--durability-policy", "none", "aureole")
		for _, machine := range primaries {
			testutil.Eventually(t, "vtorc to apply the policy", func() bool {
				return v.Run(t, "sql", machine, "SELECT @@rpl_semi_sync_source_enabled") == "0"
			})
		}
		wantRefused(t, s, mysql.ErrUnsafe)
	})
}

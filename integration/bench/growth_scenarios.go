package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// growNodes compares small uploads to some clusters of three nodes and to one cluster of nine. Three clusters have as
// many processes on this machine's cores as the large cluster, so that only the size of a cluster differs.
func growNodes(ctx context.Context, c config, opts harness.Options, clusters int) error {
	const buckets = 64
	p := pair{{name: fmt.Sprint(clusters, " × 3 nodes")}, {name: "9 nodes"}}
	defer p[0].stop()
	defer p[1].stop()
	err := p[1].addCluster(9, buckets, opts)
	for i := 0; i < clusters && err == nil; i++ {
		err = p[0].addCluster(3, buckets, opts)
	}
	if err != nil {
		return err
	}
	p.measureIdle(2 * c.duration)
	for i, load := range []struct {
		size, buckets int
		clients       [2]int
	}{
		{4 * kib, 1, [2]int{36 * clusters, 108}}, {4 * kib, 1, [2]int{36, 36}},
		{4 * kib, buckets, [2]int{36 * clusters, 108}}, {tinyBody, 1, [2]int{96 * clusters, 288}},
	} {
		bodies := makePayloads(load.size, 64)
		err := p.compare(ctx, c, workload{
			title:   fmt.Sprintf("PUT of %d bytes; buckets: %d; clients: %d", load.size, load.buckets, load.clients),
			clients: load.clients,
			request: func(_ int, c *client) error {
				n := rand.IntN(1e12)
				return c.put(fmt.Sprint("bench", n%load.buckets), growthKey(n), bodies.at(n), false)
			},
		})
		if err != nil {
			return err
		}
		if i == 0 { // all objects have one size
			if err := p[0].withDatabase(p[0].printSize); err != nil {
				return err
			}
		}
	}
	return nil
}

// tinyBody is an object size small enough to be stored inline, so that requests touch only the object index.
const tinyBody = 64

const growthPrefix = "photos/2026/camera-of-sally/" // makes keys of 40 bytes

func growthKey(n int) string { return fmt.Sprintf("%s%012d", growthPrefix, n) }

// growObjects compares requests for random keys of a bucket with -objects objects and of one with -million objects.
func growObjects(ctx context.Context, c config, opts harness.Options) error {
	var p pair
	objects, body := [2]int{c.objects, c.million}, makePayloads(tinyBody, 1).at(0)
	for i, n := range objects {
		p[i].name = fmt.Sprint(n, " objects")
		defer p[i].stop()
		if err := p[i].addCluster(3, 1, opts); err != nil {
			return err
		}
		client := newClient(p[i].nodes[0].wire)
		defer client.close()
		if err := client.put("bench0", growthKey(0), body, false); err != nil {
			return err
		}
		err := p[i].withDatabase(func(db *sql.DB) error {
			return errors.Join(bulkLoad(ctx, db, n), p[i].printSize(db))
		})
		if err != nil {
			return err
		}
	}
	workloads := []workload{
		{title: "GET", clients: [2]int{36, 36}, request: func(side int, c *client) error {
			return c.get("bench0", growthKey(rand.IntN(objects[side])), body)
		}},
		{title: "LIST of 1,000 keys", clients: [2]int{3, 3}, request: func(side int, c *client) error {
			after := wire.Escape(growthKey(rand.IntN(objects[side]-1000)), false)
			n, _, _, err := c.page("bench0", "list-type=2&start-after="+after)
			if err == nil && n != 1000 {
				err = fmt.Errorf("a page holds %d keys, want 1,000", n)
			}
			return err
		}},
		// The limit keeps the small bucket small.
		{title: "PUT", clients: [2]int{36, 36}, limit: c.objects / 20, request: func(side int, c *client) error {
			return c.put("bench0", fmt.Sprint(growthKey(rand.IntN(objects[side])), "-", rand.Uint32()), body, false)
		}},
	}
	for _, memory := range []int{4096, 256} {
		for i := range p {
			if err := p[i].withDatabase(func(db *sql.DB) error { return resizePool(db, memory*mib) }); err != nil {
				return err
			}
		}
		fmt.Printf("With a buffer pool of %d MiB:\n", memory)
		p.measureIdle(2 * c.duration)
		for _, w := range workloads {
			if err := p.compare(ctx, c, w); err != nil {
				return err
			}
		}
	}
	return nil
}

func (in *installation) withDatabase(use func(*sql.DB) error) error {
	db, err := in.database.Admin(in.url)
	if err != nil {
		return err
	}
	return errors.Join(use(db), db.Close())
}

// bulkLoad copies the row of the object growthKey(0) until there are n objects. The bucket's counters are left
// unchanged.
func bulkLoad(ctx context.Context, db *sql.DB, n int) error {
	const step = 50_000
	var shard, revision int
	var prefix, record []byte
	// Strip the key's 12-digit number to get the prefix that all copies share.
	err := db.QueryRow("SELECT shard, LEFT(k, LENGTH(k) - 12), rev, v FROM kv WHERE k LIKE ?", "%"+growthKey(0)).
		Scan(&shard, &prefix, &revision, &record)
	for first := 1; first < n && err == nil; first += step {
		_, err = db.ExecContext(ctx, fmt.Sprintf(`SET cte_max_recursion_depth = %d; INSERT INTO kv (shard, k, rev, v)
			WITH RECURSIVE numbers (n) AS (SELECT %d UNION ALL SELECT n + 1 FROM numbers WHERE n + 1 < %d)
			SELECT %d, CONCAT(x'%x', LPAD(n, 12, '0')), %d, x'%x' FROM numbers`,
			step, first, min(first+step, n), shard, prefix, revision, record))
	}
	return err
}

// printSize prints the space that an object takes in the database.
func (in *installation) printSize(db *sql.DB) error {
	if _, err := db.Exec("ANALYZE TABLE kv"); err != nil {
		return err
	}
	var objects, row, table float64
	err := db.QueryRow(`SELECT COUNT(*), AVG(LENGTH(k) + LENGTH(v)), (SELECT stat_value * @@innodb_page_size
		FROM mysql.innodb_index_stats WHERE database_name = DATABASE() AND table_name = 'kv' AND stat_name = 'n_leaf_pages')
		FROM kv WHERE INSTR(k, ?)`, []byte(growthPrefix)).Scan(&objects, &row, &table)
	if err == nil {
		fmt.Printf("%s: each of %.0f objects has %.0f bytes of key and value, and takes %.0f bytes of the table\n",
			in.name, objects, row, table/objects)
	}
	return err
}

// resizePool writes the dirty pages of the table, and gives InnoDB's buffer pool a size in bytes.
func resizePool(db *sql.DB, size int) error {
	_, err := db.Exec(fmt.Sprint("FLUSH TABLES kv FOR EXPORT; UNLOCK TABLES; SET GLOBAL innodb_buffer_pool_size = ", size))
	if err != nil {
		return err
	}
	return testutil.Poll(5*time.Minute, func() error {
		var pages int
		err := db.QueryRow("SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_pages_total'").Scan(new(string), &pages)
		if err == nil && pages > size/(16*kib) {
			err = fmt.Errorf("the buffer pool still has %d pages", pages)
		}
		return err
	})
}

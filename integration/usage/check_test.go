//go:build long

package usage

import (
	"encoding/csv"
	"encoding/json"
	"maps"
	"math/big"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// sums are exact, and leave out zeros.
type sums map[string]*big.Rat

func (s sums) add(key string, x *big.Rat) {
	if x.Sign() == 0 {
		return
	}
	if s[key] == nil {
		s[key] = new(big.Rat)
	}
	s[key].Add(s[key], x)
}

func number(text string) *big.Rat {
	x, _ := new(big.Rat).SetString(text)
	return x
}

func (r *region) wantEqual(what string, got, want sums) {
	r.Helper()
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(got)), maps.Keys(want)) {
		if got[key] == nil || want[key] == nil || got[key].Cmp(want[key]) != 0 {
			r.Errorf("%s: %s has %v, want %v", what, key, got[key], want[key])
			return
		}
	}
	r.Logf("%s: %d sums agree", what, len(want))
	if len(want) == 0 {
		r.Errorf("%s: the model is empty", what)
	}
}

// costs returns the bill of March by some key. It rounds as docs/reference/usage.md says.
func (a *account) costs(keyOf func(entry) string) sums {
	all, soFar := sums{}, map[entry]int64{}
	for _, e := range slices.SortedFunc(maps.Keys(a.used), func(x, y entry) int { return int(x.day - y.day) }) {
		unit := int64(31*day) << 30
		if strings.HasPrefix(e.usageType, "Box") || strings.HasPrefix(e.usageType, "Public") {
			unit = 3600
		} else if strings.HasPrefix(e.usageType, "CW") {
			unit = 31 * day
		}
		month := entry{e.resource, e.usageType, 0}
		before := number(big.NewRat(soFar[month], unit).FloatString(10))
		soFar[month] += a.used[e]
		quantity := number(big.NewRat(soFar[month], unit).FloatString(10))
		all.add(keyOf(e), quantity.Mul(quantity.Sub(quantity, before), number(priceOf(e.day))))
	}
	return all
}

func date(at int64) string { return time.Unix(at, 0).UTC().Format(time.DateOnly) }

// explore returns the costs of Cost Explorer, by the day on which their period begins and by their groups.
func (a *account) explore(granularity, start, end, groups string) sums {
	all := sums{}
	for token, more := "", true; more; more = token != "" {
		var out struct {
			NextPageToken string
			ResultsByTime []struct {
				TimePeriod struct{ Start string }
				Groups     []struct {
					Keys    []string
					Metrics map[string]struct{ Amount string }
				}
			}
		}
		testutil.Must(a, json.Unmarshal(a.call(tenant.JSON("ce", "AWSInsightsIndexService.GetCostAndUsage",
			`{"TimePeriod":{"Start":%q,"End":%q},"Granularity":%q,"Metrics":["UnblendedCost"],"GroupBy":[%s],"NextPageToken":%q}`,
			start, end, granularity, groups, token)), &out))
		for _, period := range out.ResultsByTime {
			for _, g := range period.Groups {
				all.add(period.TimePeriod.Start[:10]+" "+strings.Join(g.Keys, " "),
					number(g.Metrics["UnblendedCost"].Amount))
			}
		}
		if token = out.NextPageToken; token != "" {
			a.Log("a further page")
		}
	}
	return all
}

type report struct {
	Closed   bool
	Accounts []struct {
		Account, Name, Cost string
		Lines               []struct{ UsageType, Unit, Measured, Cost string }
	}
}

func (r *region) report() (out report) {
	r.cli(&out, "usage", "--month", "2026-03", "--json")
	return out
}

func (r *region) checkMarch() report {
	out := r.report()
	if !out.Closed {
		r.Error("March is not closed")
	}
	rows := testutil.MustGet(csv.NewReader(strings.NewReader(
		testutil.MustGet(r.node().CLI("usage", "--month", "2026-03", "--csv"))(r))).ReadAll())(r)
	for _, a := range r.accounts {
		a.checkCommand(out, rows)
		if a.held != nil {
			a.checkExplorer()
		}
	}
	return out
}

func (a *account) checkCommand(out report, rows [][]string) {
	measured, used, total, inCSV, reads := sums{}, sums{}, sums{}, sums{}, int64(0)
	for _, found := range out.Accounts {
		if found.Account != a.id {
			continue
		}
		total.add(found.Name, number(found.Cost))
		for _, l := range found.Lines {
			if l.UsageType == "Requests-Tier2" {
				reads = number(l.Measured).Num().Int64()
			} else if l.Unit != "Requests" && l.Unit != "GB" {
				measured.add(l.UsageType, number(l.Measured))
			}
		}
	}
	for _, row := range rows {
		if row[1] == a.id {
			inCSV.add(row[4], number(row[7]))
		}
	}
	for e, n := range a.used {
		used.add(e.usageType, big.NewRat(n, 1))
	}
	a.wantEqual(a.name+": seconds and byte-seconds", measured, used)
	a.wantEqual(a.name+": JSON", total, a.costs(func(entry) string { return a.name }))
	a.wantEqual(a.name+": CSV", inCSV, a.costs(func(e entry) string { return e.usageType }))
	a.Logf("%s: %d of %d reads", a.name, reads, a.reads)
	if reads > a.reads || reads < a.reads-a.atRisk {
		a.Errorf("%s has %d reads, want %d, or up to %d fewer", a.name, reads, a.reads, a.atRisk)
	}
}

func (a *account) checkExplorer() {
	const groups = `{"Type":"DIMENSION","Key":"RESOURCE_ID"},{"Type":"DIMENSION","Key":"USAGE_TYPE"}`
	days := a.costs(func(e entry) string { return date(e.day) + " " + e.resource + " " + e.usageType })
	a.wantEqual(a.name+": days", a.explore("DAILY", "2026-03-01", "2026-04-01", groups), days)
	maps.DeleteFunc(days, func(key string, _ *big.Rat) bool { return key < "2026-03-18" })
	a.wantEqual(a.name+": hours", a.explore("HOURLY", "2026-03-18T00:00:00Z", "2026-04-01T00:00:00Z", groups), days)
	a.wantEqual(a.name+": tags", a.explore("MONTHLY", "2026-03-01", "2026-04-01", `{"Type":"TAG","Key":"team"}`),
		a.costs(func(e entry) string { return "2026-03-01 team$" + a.teamOn[entry{e.resource, "", e.day}] }))
}

func (r *region) checkExport() {
	for _, a := range r.accounts {
		var rows []struct{ Key, Cost string }
		r.node().DuckDB(r, `SELECT concat_ws(' ', make_timestamp(epoch_us(ChargePeriodStart))::DATE, ResourceId, x_UsageType) AS key,
			BilledCost::VARCHAR AS cost FROM 's3://reports/focus/*/*.parquet'
			WHERE billing_period = '2026-03' AND BillingAccountName = '`+a.name+"'", &rows)
		got := sums{}
		for _, row := range rows {
			got.add(row.Key, number(row.Cost))
		}
		r.wantEqual(a.name+": export", got,
			a.costs(func(e entry) string { return date(e.day) + " " + e.resource + " " + e.usageType }))
	}
	file := r.dir + "/focus.parquet"
	testutil.Must(r, os.WriteFile(file,
		r.asOperator(tenant.REST("s3", "GET", "/reports/focus/billing_period%3D2026-03/focus.parquet", nil)), 0o600))
	// The validator exits with 0 whatever fails. One of its two rules for InvoiceId fails for every file.
	out := harness.Run(r, harness.Command{Path: harness.Tool(r, "focus-validator"), Args: []string{
		"--data-file", file, "--validate-version", "1.2", "--applicability-criteria", "ACCOUNT_NAMING_SUPPORTED," +
			"PUBLIC_PRICE_LIST_SUPPORTED,USAGE_MEASUREMENT_SUPPORTED,BILLING_BASED_ON_PROVISIONED_RESOURCES_SUPPORTED," +
			"REGION_SUPPORTED,TAGGING_SUPPORTED,UNIT_PRICING_SUPPORTED,RESOURCE_TYPE_ASSIGNMENT_SUPPORTED",
	}})
	r.Log(regexp.MustCompile(`Total: .*`).FindString(out))
	failed := regexp.MustCompile(`\S+: FAIL.*`).FindAllString(out, -1)
	if len(failed) != 1 || !strings.HasPrefix(failed[0], "InvoiceId-C-005-C") {
		r.Errorf("focus-validator reports %q, want only InvoiceId-C-005-C", failed)
	}
}

#!/bin/sh
# focus-validator 2.2.1, FOCUS 1.2.
#
# A provider that measures usage and has no commitment discounts leaves the column CommitmentDiscountStatus out, as the
# specification allows. With the criterion USAGE_MEASUREMENT_SUPPORTED the validator then fails rules about
# ConsumedQuantity, although that column is right. The messages of those rules do not name the other column. A
# CommitmentDiscountStatus that is always null makes them pass.
#
# Output seen:
#   without: ConsumedQuantity-C-000-C ConsumedQuantity-C-003-C ConsumedQuantity-C-004-C ConsumedQuantity-C-005-C ConsumedQuantity-C-006-C
#   with:
set -eu
command -v micromamba >/dev/null || { echo 'micromamba is needed, for Python 3.12' >&2; exit 2; }
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
micromamba create -qy -p "$dir/env" --override-channels -c conda-forge python=3.12 pip >/dev/null
"$dir/env/bin/pip" install --quiet --no-compile --root-user-action ignore focus-validator==2.2.1 pyarrow==21.0.0
cd "$dir"
env/bin/python - <<'END'
from datetime import datetime, timezone
from decimal import Decimal
import pyarrow as pa, pyarrow.parquet as pq

row = dict(BillingAccountId="a1", BillingAccountName="Team", BillingCurrency="EUR", ChargeCategory="Usage",
           ChargeDescription="One hour", ChargeFrequency="Usage-Based", ConsumedUnit="Hours", PricingUnit="Hours",
           InvoiceIssuerName="Example", ProviderName="Example", PublisherName="Example", ServiceName="Machines",
           ServiceCategory="Compute", ServiceSubcategory="Virtual Machines")
for name in "BilledCost ContractedCost EffectiveCost ListCost ConsumedQuantity PricingQuantity".split():
    row[name] = Decimal("1.0")
for period in "BillingPeriod", "ChargePeriod":
    row[period + "Start"], row[period + "End"] = (datetime(2026, month, 1, tzinfo=timezone.utc) for month in (3, 4))
null = pa.array([None], pa.string())
table = pa.Table.from_pylist([row]).append_column("ChargeClass", null).append_column("InvoiceId", null)
pq.write_table(table, "without.parquet")
pq.write_table(table.append_column("CommitmentDiscountStatus", null), "with.parquet")
END
cd env/lib/python3.12/site-packages # the validator finds its currencies only from here
failures() {
	"$dir/env/bin/focus-validator" --block-download --validate-version 1.2 --data-file "$dir/$1.parquet" \
		--applicability-criteria USAGE_MEASUREMENT_SUPPORTED >"$dir/$1.txt" 2>&1
	grep -q '^Total: ' "$dir/$1.txt"
	sed -n 's/.*\(ConsumedQuantity-[^ ]*\): FAIL.*/\1/p' "$dir/$1.txt" | xargs
}
without=$(failures without)
with=$(failures with)
printf 'without: %s\nwith: %s\n' "$without" "$with"
test "$(echo "$without" | wc -w)" = 5
test -z "$with"
! grep 'ConsumedQuantity-.*: FAIL' "$dir/without.txt" | grep -q CommitmentDiscountStatus

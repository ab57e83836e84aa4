package usage

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/big"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/shopspring/decimal"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
)

// focusRow holds the columns of FOCUS 1.2 (https://focus.finops.org/focus-specification/v1-2/). An optional column is
// null where its field is empty.
type focusRow struct {
	BilledCost          [16]byte `parquet:",decimal(20:38)"`
	BillingAccountID    string   `parquet:"BillingAccountId,dict"`
	BillingAccountName  string   `parquet:",optional,dict"`
	BillingCurrency     string   `parquet:",dict"`
	BillingPeriodEnd    int64    `parquet:",timestamp(millisecond)"`
	BillingPeriodStart  int64    `parquet:",timestamp(millisecond)"`
	ChargeCategory      string   `parquet:",dict"`
	ChargeClass         string   `parquet:",optional,dict"`
	ChargeDescription   string   `parquet:",dict"`
	ChargeFrequency     string   `parquet:",dict"`
	ChargePeriodEnd     int64    `parquet:",timestamp(millisecond)"`
	ChargePeriodStart   int64    `parquet:",timestamp(millisecond)"`
	ConsumedQuantity    [16]byte `parquet:",decimal(10:38)"`
	ConsumedUnit        string   `parquet:",dict"`
	ContractedCost      [16]byte `parquet:",decimal(20:38)"`
	ContractedUnitPrice [16]byte `parquet:",decimal(10:38)"`
	EffectiveCost       [16]byte `parquet:",decimal(20:38)"`
	InvoiceID           string   `parquet:"InvoiceId,optional,dict"`
	InvoiceIssuerName   string   `parquet:",dict"`
	ListCost            [16]byte `parquet:",decimal(20:38)"`
	ListUnitPrice       [16]byte `parquet:",decimal(10:38)"`
	PricingQuantity     [16]byte `parquet:",decimal(10:38)"`
	PricingUnit         string   `parquet:",dict"`
	ProviderName        string   `parquet:",dict"`
	PublisherName       string   `parquet:",dict"`
	RegionID            string   `parquet:"RegionId,dict"`
	RegionName          string   `parquet:",dict"`
	ResourceID          string   `parquet:"ResourceId,optional,dict"`
	ResourceName        string   `parquet:",optional,dict"`
	ResourceType        string   `parquet:",optional,dict"`
	ServiceCategory     string   `parquet:",dict"`
	ServiceName         string   `parquet:",dict"`
	ServiceSubcategory  string   `parquet:",dict"`
	SkuID               string   `parquet:"SkuId,dict"`
	SkuMeter            string   `parquet:",dict"`
	SkuPriceDetails     string   `parquet:",optional,dict"`
	SkuPriceID          string   `parquet:"SkuPriceId,dict"`
	Tags                string   `parquet:",optional,dict"`

	CommitmentDiscountStatus           string   `parquet:",optional,dict"`
	PricingCurrency                    string   `parquet:",dict"`
	PricingCurrencyContractedUnitPrice [16]byte `parquet:",decimal(10:38)"`
	PricingCurrencyEffectiveCost       [16]byte `parquet:",decimal(20:38)"`
	PricingCurrencyListUnitPrice       [16]byte `parquet:",decimal(10:38)"`

	ServiceCode string `parquet:"x_ServiceCode,dict"`
	UsageType   string `parquet:"x_UsageType,dict"`
}

const (
	provider = "Aureole"
	// noCurrency is the code that ISO 4217 has for transactions without a currency.
	noCurrency = "XXX"
	// groupBytes bounds the memory of a row group.
	groupBytes, rowBytes = 32 << 20, 400
)

// writeFOCUS writes a month as Parquet, with a row for each resource, usage type and day.
func (b *Book) writeFOCUS(ctx context.Context, to io.Writer, month int64) error {
	w, p := parquet.NewGenericWriter[focusRow](to, parquet.Compression(&parquet.Snappy)), wholeMonth(month)
	rows := []focusRow{{
		BillingCurrency: cmp.Or(b.Currency(month), noCurrency), BillingPeriodStart: p.Start * 1e3,
		BillingPeriodEnd: p.End * 1e3, ChargeCategory: "Usage", ChargeFrequency: "Usage-Based",
		InvoiceIssuerName: provider, ProviderName: provider, PublisherName: provider,
		RegionID: b.service.Region, RegionName: b.service.Region,
	}}
	row, size := &rows[0], 0
	// "" selects all accounts.
	err := b.charges(ctx, "", p, ledger.Day, func(c *Charge) (err error) {
		if row.BillingAccountID != c.Account {
			if row.BillingAccountName, err = b.service.nameOf(ctx, c.Account, month); err != nil {
				return err
			}
		}
		if err := row.set(c); err != nil {
			return err
		}
		_, err = w.Write(rows)
		if size += rowBytes + len(c.ID) + len(c.Tags); size >= groupBytes && err == nil {
			size, err = 0, w.Flush()
		}
		return err
	})
	if err != nil {
		return err
	}
	return w.Close()
}

func (r *focusRow) set(c *Charge) error {
	cost, costFits := decimal128(c.Cost(), 2*Places)
	quantity, quantityFits := decimal128(c.Quantity, Places)
	if !costFits || !quantityFits {
		return fmt.Errorf("the charge for %s of the account %s has more than 38 digits", c.Type, c.Account)
	}
	if r.Tags != c.Tags {
		r.Tags, r.ResourceName = c.Tags, c.TagMap()["Name"]
	}
	r.BillingAccountID, r.ResourceID, r.ChargePeriodStart, r.ChargePeriodEnd = c.Account, c.ID, c.Start*1e3, c.End*1e3
	r.BilledCost, r.ContractedCost, r.EffectiveCost, r.ListCost = cost, cost, cost, cost
	r.ConsumedQuantity, r.ConsumedUnit = quantity, c.Unit.FOCUS
	r.PricingQuantity, r.PricingUnit = quantity, c.Unit.FOCUS
	r.ListUnitPrice, _ = decimal128(c.Price, Places) // a price has at most 19 digits
	r.ContractedUnitPrice, r.ChargeDescription, r.UsageType = r.ListUnitPrice, c.Type, c.Type
	r.ServiceCode, r.ServiceName = c.Product.Code, c.Product.Name
	r.ServiceCategory, r.ServiceSubcategory = c.Product.Category, c.Product.Subcategory
	r.PricingCurrency, r.PricingCurrencyEffectiveCost = r.BillingCurrency, cost
	r.PricingCurrencyContractedUnitPrice, r.PricingCurrencyListUnitPrice = r.ListUnitPrice, r.ListUnitPrice
	r.SkuID, r.SkuMeter, r.ResourceType = c.Product.Code+"/"+c.Type, c.Type, resourceType(c.Resource)
	r.SkuPriceID = r.SkuID
	return nil
}

// resourceType returns the type as the tagging API names it, such as "ec2:instance".
func resourceType(r meter.Resource) string {
	if kind, ok := ids.KindOf(r.ID); ok && r.Service == "ec2" {
		return "ec2:" + kind.Names().Type
	} else if end := strings.IndexAny(r.ID, "/:"); end > 0 {
		return r.Service + ":" + r.ID[:end]
	} else if r.ID != "" {
		return r.Service
	}
	return ""
}

// decimal128 returns Parquet's form of a decimal with a scale: the unscaled value in two's complement.
func decimal128(d decimal.Decimal, scale int32) (encoded [16]byte, fits bool) {
	n := d.Shift(scale).BigInt()
	// Every 126-bit number fits in 38 decimal digits.
	if n.BitLen() > 126 {
		return encoded, false
	}
	if n.Sign() < 0 {
		n.Add(n, new(big.Int).Lsh(big.NewInt(1), 128))
	}
	n.FillBytes(encoded[:])
	return encoded, true
}

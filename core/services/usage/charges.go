package usage

import (
	"context"
	"fmt"
	"math/big"
	"slices"
	"time"

	"github.com/shopspring/decimal"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
)

// Places is the number of decimal places of a quantity, and the maximum for a price.
const Places = 10

// Charge is usage with its price. Without a price list, the price is zero.
type Charge struct {
	*ledger.Usage
	Product         *meter.Product
	Unit            meter.Unit
	Quantity, Price decimal.Decimal
}

// Cost returns the quantity times the price.
func (c *Charge) Cost() decimal.Decimal { return c.Quantity.Mul(c.Price) }

// Period is a range of whole hours, in Unix seconds. End is not part of it.
type Period struct{ Start, End int64 }

// Month is the step of [Period.Cuts] for calendar months.
const Month = 0

// Cuts splits the period into intervals and returns their boundaries, including Start and End. step is ledger.Hour,
// ledger.Day or Month.
func (p Period) Cuts(step int64) (cuts []int64) {
	for at := p.Start; at < p.End; {
		cuts = append(cuts, at)
		if step == Month {
			at = ledger.MonthOf(at, 1)
		} else {
			at += step - at%step
		}
	}
	return append(cuts, p.End)
}

// visibleFrom returns the time from which usage belongs to the current account, rather than to a deleted account with
// the same ID.
func (s *Service) visibleFrom(ctx context.Context, account string) (int64, error) {
	var deleted deletedAccount
	err := s.get(ctx, deletedPrefix+account, &deleted)
	return ledger.DayOf(deleted.At) + ledger.Day, err
}

// ChargesOf calls found with the charges that an account may see. No charge spans one of the period's cuts. Calls are
// queued fairly between accounts. found must not keep its argument.
func (b *Book) ChargesOf(ctx context.Context, account string, p Period, step int64, found func(*Charge) error) error {
	if account == "" {
		return nil
	}
	from, err := b.service.visibleFrom(ctx, account)
	if err != nil {
		return err
	}
	// Skip the months that have expired, and those after the ledger's latest usage (Through).
	months := Period{max(p.Start, from, b.Expired), min(p.End, ledger.MonthOf(b.Through, 1))}.Cuts(Month)
	for i := 1; i < len(months) && err == nil; i++ {
		err = b.service.readers.Do(controller.ForAccount(ctx, account), func() error {
			return b.charges(ctx, account, Period{months[i-1], months[i]}, step, found)
		})
	}
	return controlstore.Failed("usage.Charges", err)
}

// charges is like ChargesOf within a month, and takes "" for all accounts.
func (b *Book) charges(ctx context.Context, account string, p Period, step int64, found func(*Charge) error) error {
	cuts := p.Cuts(step)
	// Also cut where a new price list takes effect.
	for _, l := range b.Lists {
		if p.Start < l.Start() && l.Start() < p.End {
			cuts = append(cuts, l.Start())
		}
	}
	slices.Sort(cuts)
	type tariff struct {
		service, usageType string
		day                int64
	}
	known := map[tariff]*Charge{}
	seconds := ledger.MonthOf(p.Start, 1) - ledger.MonthOf(p.Start, 0)
	return b.service.Ledger.Read(ctx, b.Head, account, slices.Compact(cuts), func(u *ledger.Usage) error {
		t := tariff{u.Service, u.Type, ledger.DayOf(u.Start)}
		c := known[t]
		if c == nil {
			c = new(Charge)
			if c.Product, c.Unit = b.service.Catalog.Products.Find(u.Service, u.Type); c.Product == nil {
				return fmt.Errorf("usage: no product has the usage type %q of %s", u.Type, u.Service)
			}
			if l := b.listAt(u.Start); l != nil {
				c.Price = l.Of(c.Product.Code, u.Type)
			}
			known[t] = c
		}
		size := c.Unit.Size
		// A unit such as GB-month depends on the length of this month.
		if c.Unit.Monthly {
			size *= seconds
		}
		// Before and After are running totals. Rounding them before subtracting makes the parts add up exactly.
		after := scaled(u.After, size)
		c.Usage, c.Quantity = u, decimal.NewFromBigInt(after.Sub(after, scaled(u.Before, size)), -Places)
		return found(c)
	})
}

// scaled returns amount/size in units of 10^-Places, rounded to the nearest integer.
func scaled(amount *big.Int, size int64) *big.Int {
	n := new(big.Int).Mul(amount, big.NewInt(1e10))
	return n.Div(n.Add(n, big.NewInt(size/2)), big.NewInt(size))
}

func wholeMonth(at int64) Period { return Period{ledger.MonthOf(at, 0), ledger.MonthOf(at, 1)} }

// Estimate records the metric EstimatedCharges of each account that has usage in this month, if the month has prices.
func (s *Service) Estimate(ctx context.Context, _ time.Time) error {
	b, err := s.Open(ctx)
	if err != nil || b.Currency(b.Through) == "" {
		return err
	}
	month := wholeMonth(b.Through)
	costs := map[string]map[string]decimal.Decimal{} // keyed by account and service
	add := func(c *Charge) error {
		if costs[c.Account] == nil {
			costs[c.Account] = map[string]decimal.Decimal{}
		}
		costs[c.Account][c.Product.Code] = costs[c.Account][c.Product.Code].Add(c.Cost())
		return nil
	}
	if err := b.charges(ctx, "", month, Month, add); err != nil {
		return err
	}
	for account, services := range costs {
		from, err := s.visibleFrom(ctx, account)
		// A deleted account had the same ID this month, so recompute without its usage.
		if err == nil && from > month.Start {
			clear(services)
			err = b.ChargesOf(ctx, account, month, Month, add)
		}
		if err != nil {
			return err
		}
		s.recordCharges(metric.SourceOf(account, "AWS/Billing", "Currency", b.Currency(b.Through)), services)
	}
	return nil
}

func (s *Service) recordCharges(account metric.Source, services map[string]decimal.Decimal) {
	var total decimal.Decimal
	for code, cost := range services {
		source := account
		source.Dimensions = append(slices.Clip(source.Dimensions), metric.Dimension{Name: "ServiceName", Value: code})
		s.Recorder.Record(source, time.Now(), metric.One("EstimatedCharges", "None", cost.InexactFloat64()))
		total = total.Add(cost)
	}
	if len(services) > 0 {
		s.Recorder.Record(account, time.Now(), metric.One("EstimatedCharges", "None", total.InexactFloat64()))
	}
}

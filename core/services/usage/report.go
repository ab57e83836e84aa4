package usage

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/shopspring/decimal"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
)

// MonthLayout is how months are written.
const MonthLayout = "2006-01"

// Report is the usage of all accounts in a month.
type Report struct {
	Month    string          `json:"month"`
	Closed   bool            `json:"closed"`
	Through  time.Time       `json:"through"`  // later usage is not in the report
	Currency string          `json:"currency"` // empty if the month has no prices
	Cost     decimal.Decimal `json:"cost"`
	Accounts []AccountReport `json:"accounts"` // by id
}

// AccountReport is the part of a Report for one account.
type AccountReport struct {
	Account string          `json:"account"`
	Name    string          `json:"name"`
	Cost    decimal.Decimal `json:"cost"`
	Lines   []Line          `json:"lines"` // by service and usage type
}

// Line is the sum for a usage type.
type Line struct {
	Service   string          `json:"service"` // as in price lists
	UsageType string          `json:"usageType"`
	Unit      string          `json:"unit"`
	Quantity  decimal.Decimal `json:"quantity"`
	Cost      decimal.Decimal `json:"cost"`
	// Measured is the raw integer from which Quantity is derived: seconds, bytes times seconds, requests or bytes.
	Measured decimal.Decimal `json:"measured"`
}

// parseMonth returns the start of a month, which must be neither expired nor in the future. It also accepts "current",
// and "last" for the month before.
func (b *Book) parseMonth(month string) (int64, error) {
	now := max(b.Through, b.service.Now().Unix())
	if month == "last" {
		month = formatMonth(ledger.MonthOf(now, -1))
	}
	first, err := time.Parse(MonthLayout, month)
	switch {
	case month == "current":
		return ledger.MonthOf(now, 0), nil
	case err != nil:
		return 0, errs.New(errs.Invalid, "", "%q is not a month of the form 2027-01", errs.Clip(month))
	case first.Unix() < b.Expired:
		return 0, errs.New(errs.NotFound, "", "the usage before %s is not kept", formatMonth(b.Expired))
	case first.Unix() > now:
		return 0, errs.New(errs.NotFound, "", "the month %s has not begun", month)
	}
	return first.Unix(), nil
}

func formatMonth(at int64) string { return time.Unix(at, 0).UTC().Format(MonthLayout) }

// Report returns the report of a month, which has the form MonthLayout or is "current" or "last".
func (s *Service) Report(ctx context.Context, month string) (*Report, error) {
	b, err := s.Open(ctx)
	if err != nil {
		return nil, err
	}
	first, err := b.parseMonth(month)
	if err != nil {
		return nil, err
	}
	p := wholeMonth(first)
	r := &Report{
		Month: formatMonth(first), Closed: first < b.Closed, Through: time.Unix(min(b.Through, p.End), 0).UTC(),
		Currency: b.Currency(first), Accounts: []AccountReport{},
	}
	// "" selects all accounts. Their charges arrive grouped by account.
	err = b.charges(ctx, "", p, Month, func(c *Charge) error {
		if n := len(r.Accounts); n == 0 || r.Accounts[n-1].Account != c.Account {
			name, err := s.nameOf(ctx, c.Account, first)
			if err != nil {
				return err
			}
			r.Accounts = append(r.Accounts, AccountReport{Account: c.Account, Name: name})
		}
		r.Accounts[len(r.Accounts)-1].add(c)
		return nil
	})
	for _, a := range r.Accounts {
		r.Cost = r.Cost.Add(a.Cost)
	}
	return r, controlstore.Failed("usage.Report", err)
}

func (a *AccountReport) add(c *Charge) {
	at, exists := slices.BinarySearchFunc(a.Lines, c, func(l Line, c *Charge) int {
		return cmp.Or(strings.Compare(l.Service, c.Product.Code), strings.Compare(l.UsageType, c.Type))
	})
	if !exists {
		a.Lines = slices.Insert(a.Lines, at, Line{Service: c.Product.Code, UsageType: c.Type, Unit: c.Unit.Name})
	}
	l, cost := &a.Lines[at], c.Cost()
	l.Quantity, l.Cost, a.Cost = l.Quantity.Add(c.Quantity), l.Cost.Add(cost), a.Cost.Add(cost)
	l.Measured = l.Measured.Add(decimal.NewFromBigInt(c.After, 0)).Sub(decimal.NewFromBigInt(c.Before, 0))
}

package launch

import (
	"cmp"
	"math"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

const spotRequestType = "spot-instances-request"

// SpotOptions describe the Spot requests of a launch.
type SpotOptions struct {
	MaxPrice, InterruptionBehavior string    // as the request gave them; may be empty
	ValidUntil                     time.Time // zero means no expiration
	Tags                           tags.Set
}

// readMarket reads InstanceMarketOptions.
func readMarket(r *reader, l *Launch) {
	market, options := r.text("MarketType"), r.member("SpotOptions")
	if market == "" && options.members == nil {
		return
	}
	if cmp.Or(market, "spot") != "spot" {
		r.fail(unsupported("The market type %s is not supported.", errs.Clip(market)))
	}
	options.allow("BlockDurationMinutes", "0")
	l.Input.Spot = &compute.Spot{Persistent: options.text("SpotInstanceType") == "persistent"}
	l.Spot.MaxPrice = options.text("MaxPrice")
	l.Spot.InterruptionBehavior = options.text("InstanceInterruptionBehavior")
	r.fail(CheckPrices(l.Spot.MaxPrice))
	r.fail(CheckInterruption(l.Spot.InterruptionBehavior, l.Input.Spot.Persistent))
	if text := options.text("ValidUntil"); text != "" {
		var err error
		if l.Spot.ValidUntil, err = time.Parse(time.RFC3339, text); err != nil {
			r.fail(options.member("ValidUntil").invalid("Expected a time such as 2030-01-31T12:00:00Z."))
		}
	}
}

// CheckPrices returns an error unless each maximum price is empty, or a number of at least instancetype.MinBid.
func CheckPrices(prices ...string) error {
	for _, text := range prices {
		price, err := strconv.ParseFloat(text, 64)
		if valid := err == nil && price >= instancetype.MinBid && price < math.MaxInt32; !valid && text != "" {
			return invalidValue("Value (%s) for a maximum price is invalid. Expecting a number of at least %v.",
				errs.Clip(text), instancetype.MinBid)
		}
	}
	return nil
}

// CheckInterruption rejects the behaviours stop and hibernate for a request that would not start the instance again.
func CheckInterruption(behavior string, persistent bool) error {
	if cmp.Or(behavior, "terminate") != "terminate" && !persistent {
		return invalidCombination("The instanceInterruptionBehavior '%s' needs a persistent request or a fleet of the "+
			"type maintain.", behavior)
	}
	return nil
}

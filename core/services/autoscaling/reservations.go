package autoscaling

import (
	"cmp"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
)

const reservationsOnly, reservationsFirst = "capacity-reservations-only", "capacity-reservations-first"

// Reservations describes which capacity reservations the On-Demand Instances of a group use.
type Reservations struct {
	Preference string   // none, reservationsOnly, reservationsFirst; anything else leaves the choice to the template
	IDs        []string `json:",omitempty"` // empty means any open reservation
}

func (r Reservations) check() error {
	if len(r.IDs) > 0 && r.Preference != reservationsOnly && r.Preference != reservationsFirst {
		return Invalid("A CapacityReservationTarget needs the preference %s or %s.", reservationsOnly,
			reservationsFirst)
	}
	return cmp.Or(checkCount("capacity reservations", len(r.IDs), 10),
		asInvalid("", ids.Require(ids.CapacityReservation, r.IDs...)))
}

// attempts returns the CapacityReservationSpecification of each way to launch, the preferred first. nil means the
// template's setting.
func (r Reservations) attempts() (all []launch.Parameters) {
	const preference = "CapacityReservationPreference"
	switch {
	case r.Preference == "none":
		return []launch.Parameters{{preference: "none"}}
	case r.Preference != reservationsOnly && r.Preference != reservationsFirst:
		return []launch.Parameters{nil}
	case len(r.IDs) == 0:
		all = []launch.Parameters{{preference: reservationsOnly}}
	}
	for _, id := range r.IDs {
		all = append(all, launch.Parameters{"CapacityReservationTarget.CapacityReservationId": id})
	}
	if r.Preference == reservationsFirst {
		all = append(all, launch.Parameters{preference: "open"})
	}
	return all
}

// withReservations combines each launch choice with each of the group's Capacity Reservation options. Spot Instances
// use no reservations.
func (g *Group) withReservations(choices []choice) (all []choice) {
	for n, attempt := range g.Reservations.attempts() {
		for _, c := range choices {
			if !c.spot() {
				c.reservation = attempt
			} else if n > 0 {
				// The first attempt has already added this Spot choice.
				continue
			}
			all = append(all, c)
		}
	}
	return all
}

// targeted reports whether a choice names a reservation, which fits only one type and one zone.
func (c choice) targeted() bool {
	return c.reservation["CapacityReservationTarget.CapacityReservationId"] != ""
}

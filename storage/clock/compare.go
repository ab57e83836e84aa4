package clock

import (
	"errors"
	"slices"
	"time"
)

// Sample is a node's report of its clock. The JSON names are part of the wire format between nodes.
type Sample struct {
	Wall      time.Time `json:"wall"`
	Jumped    bool      `json:"jumped,omitempty"` // if set, the node cannot vouch for another clock
	Confirmed bool      `json:"confirmed,omitempty"`
}

// Sample returns the state of the clock for another node.
func (g *Guard) Sample() Sample {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.sample()
}

func (g *Guard) sample() Sample {
	wall, _, ahead := g.read()
	return Sample{wall, ahead.Abs() > Tolerance, g.confirmed}
}

func (s Sample) confirms(wall time.Time) bool {
	return !s.Jumped && s.Wall.Sub(wall).Abs() <= Tolerance
}

// support returns how many samples agree with a time, and whether the operator has confirmed one of those.
func support(samples []Sample, wall time.Time) (witnesses int, confirmed bool) {
	for _, s := range samples {
		if s.confirms(wall) {
			witnesses, confirmed = witnesses+1, confirmed || s.Confirmed
		}
	}
	return witnesses, confirmed
}

// compare sets g.verdict by comparing the local clock with the other nodes' samples. others is the number of other
// nodes, including those that did not respond. The majority decides; an operator's confirmation counts only if there is
// no majority. The caller holds g.mu.
func (g *Guard) compare(samples []Sample, others int) {
	own, majority := g.sample(), (others+1)/2+1
	witnesses, confirmed := support(samples, own.Wall)
	// shared means that a majority, including this node, agrees with the local clock.
	shared := 1+witnesses >= majority
	// The operator's confirmation lapses once the clock jumps or a majority agrees.
	g.confirmed = g.confirmed && !own.Jumped && !shared
	confirmed = confirmed || g.confirmed
	// A winner is a peer whose clock has a majority, or is confirmed while ours is not.
	winner := slices.IndexFunc(samples, func(s Sample) bool {
		n, _ := support(samples, s.Wall)
		return !s.Jumped && (n >= majority || s.Confirmed && !confirmed)
	})
	switch {
	case shared || confirmed && winner < 0:
		g.verdict = nil
		if own.Jumped && witnesses > 0 {
			g.correct(own.Wall)
		}
	case winner >= 0:
		g.verdict, g.confirmed = ErrOutvoted, false
		g.correct(samples[winner].Wall)
	// Nobody has a majority, but a peer disagrees or this clock was outvoted before.
	case witnesses < len(samples) || errors.Is(g.verdict, ErrOutvoted):
		g.verdict = ErrDisputed
	}
	// Otherwise too few nodes respond, and none disagrees. The last verdict holds until this clock jumps.
}

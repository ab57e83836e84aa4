package reachability

// Ports is a set of TCP or UDP ports: ascending ranges that do not overlap.
type Ports []PortRange

// PortRange holds the ports from From to To, both included.
type PortRange struct{ From, To int }

// Port returns the set of one port.
func Port(port int) Ports { return Ports{{port, port}} }

// Split returns the ports inside and outside of a range.
func (p Ports) Split(by PortRange) (inside, outside Ports) {
	add := func(set *Ports, from, to int) {
		if from <= to {
			*set = append(*set, PortRange{from, to})
		}
	}
	for _, r := range p {
		add(&outside, r.From, min(r.To, by.From-1))
		add(&inside, max(r.From, by.From), min(r.To, by.To))
		add(&outside, max(r.From, by.To+1), r.To)
	}
	return inside, outside
}

func (p Ports) without(ranges []PortRange) Ports {
	for _, r := range ranges {
		_, p = p.Split(r)
	}
	return p
}

package hostedzone

import (
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// RecordSet holds the records of a name and a type. If they have a routing policy, the name and the type have several
// sets, each with its own SetID.
type RecordSet struct {
	Name   Name
	Type   string
	TTL    *int64   `json:",omitempty"`
	Values []string `json:",omitempty"`
	Alias  *Alias   `json:",omitempty"` // instead of TTL and Values

	SetID       string `json:",omitempty"`
	Weight      *int64 `json:",omitempty"`
	Failover    string `json:",omitempty"` // PRIMARY or SECONDARY
	Multivalue  bool   `json:",omitempty"`
	HealthCheck string `json:",omitempty"`
}

// Alias refers to other records of the zone, to a load balancer, or else to the server's websites.
type Alias struct {
	Zone           string
	Name           Name
	EvaluateHealth bool
	Balancer       balancer.AliasTarget `json:",omitzero"` // found when the record is stored
}

// Limits of the record sets with one name and one type.
const (
	maxSiblings     = 100
	maxSiblingBytes = 60_000 // maximum size of their values
)

// subtree returns the row name prefix for the record sets of name and its subdomains.
func subtree(zone string, name Name) string { return zone + " " + name.Reversed() }

// setsOf returns the row name prefix for the record sets with the given name and type.
func setsOf(zone string, name Name, kind string) string {
	return subtree(zone, name) + " " + kind + " "
}

func (r *RecordSet) rowName(zone string) string { return setsOf(zone, r.Name, r.Type) + r.SetID }

// RecordSets iterates over a zone's record sets in Route 53's order, starting at from's name, type and SetID.
func (z *Zone) RecordSets(tx table.Tx, from *RecordSet) iter.Seq2[table.Row[RecordSet], error] {
	return recordSets.List(tx.View, tx.Account, table.Range{Prefix: z.ID + " ", From: from.rowName(z.ID)})
}

func (r *RecordSet) String() string {
	if r.SetID != "" {
		return fmt.Sprintf("[name='%s', type='%s', set-identifier='%s']", r.Name, r.Type, r.SetID)
	}
	return fmt.Sprintf("[name='%s', type='%s']", r.Name, r.Type)
}

// policies returns the routing policies that the set names. A valid set has at most one.
func (r *RecordSet) policies() (all []string) {
	if r.Weight != nil {
		all = append(all, "weighted")
	}
	if r.Failover != "" {
		all = append(all, "failover")
	}
	if r.Multivalue {
		all = append(all, "multivalue")
	}
	return all
}

func (r *RecordSet) valueBytes() (n int) {
	for _, v := range r.Values {
		n += len(v)
	}
	return n
}

// same reports whether r and o match as a DELETE change requires, ignoring the order of values and their trailing dots.
func (r *RecordSet) same(o *RecordSet) bool {
	plain := func(r RecordSet) RecordSet {
		r.Values = opt.Map(r.Values, func(v string) string { return strings.TrimSuffix(v, ".") })
		slices.Sort(r.Values)
		if r.Alias != nil {
			r.Alias = &Alias{Zone: r.Alias.Zone, Name: r.Alias.Name, EvaluateHealth: r.Alias.EvaluateHealth}
		}
		return r
	}
	return reflect.DeepEqual(plain(*r), plain(*o))
}

func badBatch(format string, args ...any) error {
	return Refuse("InvalidChangeBatch", "["+format+"]", args...)
}

// check validates r for zone z in isolation. checkAmong checks for conflicts with other record sets.
func (r *RecordSet) check(z *Zone) error {
	structural := r.Type == "NS" || r.Type == "SOA"
	switch {
	case (r.Alias == nil) != (r.TTL != nil) || (r.Alias == nil) != (len(r.Values) > 0):
		return Refuse(InvalidInput, "Invalid request: Expected exactly one of [AliasTarget, all of [TTL, and "+
			"ResourceRecords]] in %s", r)
	case len(r.policies()) != min(len(r.SetID), 1):
		return Refuse(InvalidInput, "Invalid request: Expected SetIdentifier with exactly one of [Weight, Failover, "+
			"MultiValueAnswer], or none of them, in %s", r)
	case !r.Name.within(z.Name):
		return badBatch("RRSet with DNS name %s is not permitted in zone %s", r.Name, z.Name)
	case r.Name == z.Name && (r.Type == "CNAME" || r.Type == "DS"):
		return badBatch("RRSet of type %s with DNS name %s is not permitted at apex in zone %s", r.Type, r.Name, z.Name)
	case r.Name != z.Name && (r.Type == "SOA" || r.Type == "NS" && z.Private()):
		return badBatch("RRSet of type %s is permitted only at apex in zone %s", r.Type, z.Name)
	case structural && (r.Alias != nil || r.SetID != "" || strings.HasPrefix(string(r.Name), wildcard)):
		return badBatch("RRSet %s cannot be an alias or a wildcard, or have a routing policy", r)
	case r.Multivalue && (r.Alias != nil || r.Type == "CNAME"):
		return badBatch("Multivalue RRSet %s cannot be an alias or a CNAME", r)
	case len(r.Values) > 1 && (r.Type == "CNAME" || r.Type == "SOA" || r.Multivalue):
		return badBatch("RRSet %s does not contain exactly one resource record", r)
	case r.Failover == "PRIMARY" && r.Alias == nil && r.HealthCheck == "":
		return badBatch("A non-alias primary ResourceRecordSet must have an associated health check. No changes made.")
	}
	for i, value := range r.Values {
		if slices.Contains(r.Values[:i], value) {
			return badBatch("Duplicate Resource Record: '%s'", errs.Clip(value))
		}
		if err := checkValue(r.Type, value); err != nil {
			return err
		}
	}
	return nil
}

// checkAmong returns an error if r conflicts with the record sets in all, which share its name and include r.
func (r *RecordSet) checkAmong(all []*RecordSet, z *Zone) error {
	count, size := 0, 0
	for _, o := range all {
		switch {
		case (r.Type == "CNAME") != (o.Type == "CNAME"):
			return badBatch("RRSet of type %s with DNS name %s is not permitted as it conflicts with other records "+
				"with the same DNS name in zone %s", r.Type, r.Name, z.Name)
		case r.Type != o.Type:
			continue
		case !slices.Equal(r.policies(), o.policies()):
			return badBatch("RRSet %s cannot be created because a set with another routing policy exists with the "+
				"same name and type", r)
		case r.SetID != o.SetID && r.Failover != "" && r.Failover == o.Failover:
			return badBatch("RRSet %s cannot be created because a %s set exists with the same name and type", r,
				r.Failover)
		}
		count, size = count+1, size+o.valueBytes()
	}
	if count > maxSiblings || size > maxSiblingBytes {
		return badBatch("A name and a type can have at most %d sets, with %d characters in their values", maxSiblings,
			maxSiblingBytes)
	}
	return nil
}

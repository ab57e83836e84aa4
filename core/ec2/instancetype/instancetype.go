package instancetype

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Type is an instance type.
type Type struct {
	Name      string `json:"name"`
	VCPUs     int    `json:"vcpus"`
	MemoryMiB int    `json:"memory_mib"`
	// 0 means 2, or 1 if the type has an odd number of vCPUs.
	ThreadsPerCore     int      `json:"threads_per_core,omitempty"`
	Architectures      []string `json:"architectures,omitempty"` // empty means x86_64
	Burstable          bool     `json:"burstable,omitempty"`
	PreviousGeneration bool     `json:"previous_generation,omitempty"`
	FreeTier           bool     `json:"free_tier,omitempty"`
	Network            string   `json:"network,omitempty"`        // network performance, such as "Up to 5 Gigabit"
	EBSOptimized       string   `json:"ebs_optimized,omitempty"`  // default (or empty), supported or unsupported
	MaxInterfaces      int      `json:"max_interfaces,omitempty"` // 0 means 2
	AddressesEach      int      `json:"addresses_each,omitempty"` // per interface; 0 means 4
	Unlimited          bool     `json:"unlimited,omitempty"`      // burstable types: CPU credits default to unlimited
	Hidden             bool     `json:"hidden,omitempty"`         // removes the type of that name from the catalogue
}

// Supports reports whether the type supports an architecture, such as "x86_64".
func (t *Type) Supports(arch string) bool { return slices.Contains(t.Architectures, arch) }

// Architecture returns the first architecture that the type supports.
func (t *Type) Architecture() string { return t.Architectures[0] }

// DefaultCredits returns the CPU credit option that instances get by default: "standard" or "unlimited". It is empty
// for types that are not burstable.
func (t *Type) DefaultCredits() string {
	switch {
	case !t.Burstable:
		return ""
	case t.Unlimited:
		return "unlimited"
	}
	return "standard"
}

// MinBid is the lowest maximum price that a request may name, in USD per hour, as on EC2.
const MinBid = 0.001

// Price returns a nominal price in USD per hour, by which tools and fleets can choose the smallest type that suits
// them. Nothing is billed, and no price is above MinBid.
func (t *Type) Price() float64 { return min(MinBid, (float64(t.VCPUs)+float64(t.MemoryMiB)/4096)/1e6) }

// Cores returns the number of CPU cores of the type.
func (t *Type) Cores() int { return t.VCPUs / t.ThreadsPerCore }

// Catalogue finds types by name.
type Catalogue struct {
	byName map[string]*Type
	all    []Type
}

// New returns a catalogue of the built-in types and the types in more. If two types have the same name, the later one
// wins.
func New(more ...Type) (*Catalogue, error) {
	own, err := parseTable(builtin)
	if err != nil {
		return nil, fmt.Errorf("instancetype: built-in catalogue: %w", err)
	}
	for _, t := range more {
		if err := t.check(); err != nil {
			return nil, err
		}
		own = slices.DeleteFunc(own, func(other Type) bool { return other.Name == t.Name })
		if !t.Hidden {
			own = append(own, t)
		}
	}
	c := &Catalogue{byName: make(map[string]*Type, len(own)), all: own}
	slices.SortFunc(c.all, func(a, b Type) int { return strings.Compare(a.Name, b.Name) })
	for i := range c.all {
		c.byName[c.all[i].Name] = &c.all[i]
	}
	return c, nil
}

// Get returns the type with the given name.
func (c *Catalogue) Get(name string) (Type, bool) {
	t, ok := c.byName[name]
	if !ok {
		return Type{}, false
	}
	return *t, true
}

// All returns all types, sorted by name.
func (c *Catalogue) All() []Type { return c.all }

// Parse reads types from JSON: {"types": [{"name": "t3.micro", "vcpus": 2, "memory_mib": 1024}, …]}.
func Parse(data []byte) ([]Type, error) {
	var file struct {
		Types []Type `json:"types"`
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(&file); err != nil {
		return nil, fmt.Errorf("instancetype: %w", err)
	}
	for i := range file.Types {
		if err := file.Types[i].check(); err != nil {
			return nil, err
		}
	}
	return file.Types, nil
}

var validName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,30}\.[a-z0-9-]{1,31}$`)

// Upper limits for the fields of a type.
const (
	maxVCPUs  = 1024
	minMemory = 64
	maxMemory = 64 << 20 // 64 TiB in MiB
)

// check returns an error if t is invalid, and fills in the defaults of unset fields.
func (t *Type) check() error {
	if !validName.MatchString(t.Name) {
		return fmt.Errorf("instancetype: %q is not an instance type name of the form FAMILY.SIZE", t.Name)
	}
	if t.Hidden {
		return nil
	}
	if t.ThreadsPerCore == 0 {
		t.ThreadsPerCore = 2
		if t.VCPUs%2 == 1 {
			t.ThreadsPerCore = 1
		}
	}
	if len(t.Architectures) == 0 {
		t.Architectures = []string{"x86_64"}
	}
	if t.MaxInterfaces == 0 {
		t.MaxInterfaces = 2
	}
	if t.AddressesEach == 0 {
		t.AddressesEach = 4
	}
	if t.Network == "" {
		t.Network = "Up to 5 Gigabit"
	}
	if t.EBSOptimized == "" {
		t.EBSOptimized = "default"
	}
	switch {
	case !slices.Contains([]string{"default", "supported", "unsupported"}, t.EBSOptimized):
		return fmt.Errorf("instancetype: %s: ebs_optimized: %q is not one of default, supported, unsupported", t.Name,
			t.EBSOptimized)
	case t.VCPUs < 1 || t.VCPUs > maxVCPUs:
		return fmt.Errorf("instancetype: %s: vcpus: %d is outside 1 to %d", t.Name, t.VCPUs, maxVCPUs)
	case t.MemoryMiB < minMemory || t.MemoryMiB > maxMemory:
		return fmt.Errorf("instancetype: %s: memory_mib: %d is outside %d to %d", t.Name, t.MemoryMiB, minMemory,
			maxMemory)
	case t.ThreadsPerCore < 1 || t.VCPUs%t.ThreadsPerCore != 0:
		return fmt.Errorf("instancetype: %s: threads_per_core: %d does not divide the vcpus", t.Name, t.ThreadsPerCore)
	case t.MaxInterfaces < 1 || t.MaxInterfaces > 32, t.AddressesEach < 1 || t.AddressesEach > 64:
		return fmt.Errorf("instancetype: %s: interfaces or addresses are out of bounds", t.Name)
	}
	for _, a := range t.Architectures {
		if !slices.Contains([]string{"x86_64", "i386", "arm64"}, a) {
			return fmt.Errorf("instancetype: %s: architectures: %q is not one of x86_64, i386, arm64", t.Name, a)
		}
	}
	return nil
}

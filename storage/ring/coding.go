package ring

import (
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Coding is the operator's choice of how large blobs are stored. The zero value means replicas.
type Coding struct {
	On   bool         // use an erasure code if the failure domains allow one
	Code blobref.Code // the code to prefer; the zero value chooses by the number of failure domains
}

// ParseCoding parses "off", "auto", or a code such as "8+3". The error is ErrInvalid.
func ParseCoding(s string) (Coding, error) {
	c := Coding{On: s != "off"}
	_, _ = fmt.Sscanf(s, "%d+%d", &c.Code.Data, &c.Code.Parity) // the comparison below finds all errors
	if c.String() != s || !c.Code.IsZero() && !c.Code.Valid() {
		return c, fmt.Errorf("%w: erasure code %.20q: want auto, off, or DATA+PARITY with 2 to %d data fragments and "+
			"1 to %d parity fragments, such as 8+3", ErrInvalid, s, blobref.MaxData, blobref.MaxParity)
	}
	return c, nil
}

// String returns the text that ParseCoding takes.
func (c Coding) String() string {
	switch {
	case !c.On:
		return "off"
	case c.Code.IsZero():
		return "auto"
	}
	return c.Code.String()
}

// SetCoding changes how large blobs are stored. The error is ErrInvalid if the ring cannot use the choice now.
func (b *Builder) SetCoding(c Coding) error {
	if c.On && b.cfg.Replicas < 2 {
		return fmt.Errorf("%w: an erasure code needs --replicas 2 or more, for small objects and for writes during "+
			"a failure", ErrInvalid)
	}
	if n := newDomains(b.devices).capacity(b.devices, int(c.Code.Parity), false); n < c.Code.Width() {
		return fmt.Errorf("%w: the code %v needs %d failure domains (nodes, or the disks of a single node), and the "+
			"ring has %d; if there are several zones, only %d count in each", ErrInvalid, c.Code, c.Code.Width(), n,
			c.Code.Parity)
	}
	b.ChooseCode()
	return b.configure(func(cfg *Config) { cfg.Coding = c })
}

// ChooseCode makes Build choose the best code for the devices, even if all large blobs must then be converted.
func (b *Builder) ChooseCode() { b.choose = true }

// Code returns the code that Build would give the ring. Without ChooseCode that is the code in use, unless the devices
// cannot hold it, the code that the operator has named becomes possible, or the ring gets its third failure domain.
func (b *Builder) Code() blobref.Code {
	next := Ring{coding: b.cfg.Coding, replicas: b.cfg.Replicas, devices: b.devices, domains: newDomains(b.devices)}
	if b.prev == nil {
		return next.chooseCode(blobref.Code{})
	}
	inUse := b.prev.code
	best := next.chooseCode(inUse)
	// With MaxDevices as the limit per zone, capacity counts the failure domains.
	before := b.prev.domains.capacity(b.prev.devices, MaxDevices, true)
	grows := slices.ContainsFunc(b.devices, func(d Device) bool {
		was, _ := b.prev.Device(d.ID)
		return d.AcceptsData() && !was.AcceptsData()
	})
	// The empty cases switch to the best code.
	switch {
	case b.choose, min(next.replicas, b.prev.replicas) < 2, best.Valid() && best == next.coding.Code:
	case inUse.IsZero() && before < 3 && grows: // the blobs lack a replica, and have to be written anyway
	case next.domains.capacity(b.devices, MaxDevices, true) >= inUse.Width():
		return inUse
	}
	return best
}

// BestCode returns the code that ChooseCode would give the ring.
func (r *Ring) BestCode() blobref.Code {
	b := r.Edit()
	b.ChooseCode()
	return b.Code()
}

// Coding returns the erasure coding setting that the operator chose.
func (r *Ring) Coding() Coding { return r.coding }

// Code returns the erasure code for blobs of at least blobref.MinCoded bytes, or the zero value if they are replicated.
func (r *Ring) Code() blobref.Code { return r.code }

// FragmentDevices returns the device of each fragment of a partition, by index; nothing if the ring has no code. A
// failed device keeps its place while no other failure domain can take it. The caller must not modify the slice.
func (r *Ring) FragmentDevices(p blobref.Partition) []blobref.DeviceID {
	width := r.code.Width()
	if int(p) >= r.Partitions() {
		return nil
	}
	end := (int(p)%r.MainPartitions() + 1) * width // an SSD partition shares the devices of its main partition
	return r.fragments[end-width : end : end]
}

// Domain returns the number of a device's failure domain: of its node, or of the device itself if one node has all
// data. The result is -1 for a device that is not in the ring.
func (r *Ring) Domain(id blobref.DeviceID) int {
	if i, ok := r.find(id); ok {
		return r.domains.of[i]
	}
	return -1
}

// Tolerates returns how many more failure domains can be lost while the usable devices still have a replica, and enough
// fragments, of every partition. The result is negative if they have too few already.
func (r *Ring) Tolerates(usable map[blobref.DeviceID]bool) int {
	var domains []int
	count := func(ids []blobref.DeviceID) int {
		domains = domains[:0]
		for _, id := range ids {
			if d := r.Domain(id); usable[id] && !slices.Contains(domains, d) {
				domains = append(domains, d)
			}
		}
		return len(domains)
	}
	least := r.width
	for p := range blobref.Partition(r.Partitions()) {
		least = min(least, count(r.Devices(p))-1)
		if !r.code.IsZero() {
			least = min(least, count(r.FragmentDevices(p))-int(r.code.Data))
		}
	}
	return least
}

// Fits reports whether device id may take a fragment of a blob whose other fragments are on the devices others.
func (r *Ring) Fits(id blobref.DeviceID, others []blobref.DeviceID) bool {
	i, ok := r.find(id)
	return ok && r.domains.fits(i, r.indexes(others), none, r.code)
}

// indexes returns the indexes of devices in r.devices, and none for those that are not in the ring.
func (r *Ring) indexes(ids []blobref.DeviceID) []int {
	at := make([]int, len(ids))
	for i, id := range ids {
		var ok bool
		if at[i], ok = r.find(id); !ok {
			at[i] = none
		}
	}
	return at
}

// counts reports whether the device takes data, or would if it had not failed.
func (d *Device) counts() bool { return d.State != Draining && d.Weight > 0 }

// domains describes the failure domains of a list of devices. A domain or a zone is numbered by the index of its first
// device. A node with devices in several zones counts toward the zone of its first device.
type domains struct {
	of, zone []int // domain number and zone number, by device index
	zoned    bool  // several zones have data
}

func newDomains(devices []Device) domains {
	counted := make(map[string]bool)
	for i := range devices {
		if devices[i].counts() {
			counted[devices[i].Node] = true
		}
	}
	number := func(numbers map[string]int, name string, i int) int {
		if _, ok := numbers[name]; !ok {
			numbers[name] = i
		}
		return numbers[name]
	}
	var ds domains
	nodes, zones, countedZones := make(map[string]int), make(map[string]int), make(map[int]bool)
	for i, d := range devices {
		// With one node, each device is a failure domain. With several, each node is.
		domain := i
		if len(counted) > 1 {
			domain = number(nodes, d.Node, i)
		}
		ds.of, ds.zone = append(ds.of, domain), append(ds.zone, number(zones, devices[domain].Zone, i))
		if d.counts() {
			countedZones[ds.zone[i]] = true
		}
	}
	ds.zoned = len(countedZones) > 1
	return ds
}

// holding returns ds adjusted for code c: zones are ignored if no placement of c could survive the loss of a zone.
func (ds domains) holding(devices []Device, c blobref.Code) domains {
	ds.zoned = ds.zoned && ds.capacity(devices, int(c.Parity), true) >= c.Width()
	return ds
}

// fits reports whether device d may take the given slot in row, a partition's fragment devices. No failure domain may
// hold two fragments, and if zones apply, no zone more than c.Parity.
func (ds domains) fits(d int, row []int, slot int, c blobref.Code) bool {
	inZone := 0
	for i, other := range row {
		switch {
		case i == slot || other == none:
		case ds.of[other] == ds.of[d]:
			return false
		case ds.zone[other] == ds.zone[d]:
			inZone++
		}
	}
	return !ds.zoned || inZone < int(c.Parity)
}

// capacity returns how many fragments of a blob the devices can hold, with at most perZone in each of several zones.
func (ds domains) capacity(devices []Device, perZone int, withFailed bool) (n int) {
	used, inZone := make([]bool, len(devices)), make([]int, len(devices))
	for i, d := range devices {
		if (d.AcceptsData() || withFailed && d.counts()) && !used[ds.of[i]] &&
			(!ds.zoned || inZone[ds.zone[i]] < perZone) {
			used[ds.of[i]] = true
			inZone[ds.zone[i]]++
			n++
		}
	}
	return n
}

// chooseCode returns the best code that the working devices allow. For the code in use, failed devices count until they
// are removed: a failure must not start the conversion of all data.
func (r *Ring) chooseCode(inUse blobref.Code) blobref.Code {
	if !r.coding.On || r.replicas < 2 {
		return blobref.Code{}
	}
	codes := []blobref.Code{r.coding.Code, {Data: 4, Parity: 2}, {Data: 3, Parity: 2}}
	// 2+1 is allowed only below five failure domains. With five or more, data must survive the loss of two.
	if r.domains.capacity(r.devices, MaxDevices, inUse.IsZero()) < 5 {
		codes = append(codes, blobref.Code{Data: 2, Parity: 1})
	}
	if i := slices.IndexFunc(codes, func(c blobref.Code) bool {
		return c.Valid() && r.domains.capacity(r.devices, int(c.Parity), c == inUse) >= c.Width()
	}); i >= 0 {
		return codes[i]
	}
	return blobref.Code{}
}

package libvirt

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// markNamespace is the XML namespace of the metadata element that identifies the driver's domains.
const markNamespace = "urn:aureole:machine:1"

type mark struct {
	XMLName xml.Name `xml:"urn:aureole:machine:1 machine"`
	Owner   string   `xml:"owner,attr"`
}

// parseMark returns the owner named in a domain's metadata element, or "" if there is none.
func parseMark(text string) string {
	var m struct {
		Owner string `xml:"owner,attr"`
	}
	if xml.Unmarshal([]byte(text), &m) != nil {
		return ""
	}
	return m.Owner
}

// Prefixes of device aliases, which identify devices in events and in the emulator. libvirt requires "ua-" for aliases
// that it has not chosen.
const (
	diskAlias = "ua-disk-"
	nicAlias  = "ua-nic-"
)

func aliasOfNIC(mac string) string {
	return nicAlias + strings.ReplaceAll(strings.ToLower(mac), ":", "-")
}

func macOfAlias(alias string) string {
	return strings.ReplaceAll(strings.TrimPrefix(alias, nicAlias), "-", ":")
}

// domainXML returns the XML description of a VM.
func (d *Driver) domainXML(s *hypervisor.Spec) (*lx.Domain, error) {
	if s.Nested && !d.cfg.Nested {
		return nil, hypervisor.ErrNoNesting
	}
	marked, err := xml.Marshal(mark{Owner: d.cfg.Owner})
	if err != nil {
		return nil, err
	}
	mib := uint(s.Memory >> 20)
	x := lx.Domain{
		Type:          d.host.virtType,
		Name:          s.Name,
		UUID:          s.UUID,
		Metadata:      &lx.DomainMetadata{XML: string(marked)},
		Memory:        &lx.DomainMemory{Value: mib, Unit: "MiB"},
		CurrentMemory: &lx.DomainCurrentMemory{Value: mib, Unit: "MiB"},
		VCPU:          &lx.DomainVCPU{Value: uint(s.VCPUs)},
		IOThreads:     1,
		OS:            d.osXML(s),
		SysInfo:       []lx.DomainSysInfo{{SMBIOS: smbios(s)}},
		Features:      &lx.DomainFeatureList{ACPI: &lx.DomainFeature{}, APIC: &lx.DomainFeatureAPIC{}},
		CPU:           d.cpuXML(s),
		Clock:         &lx.DomainClock{Offset: "utc"},
		OnPoweroff:    "destroy",
		OnReboot:      "restart",
		OnCrash:       "destroy",
		Devices:       d.devicesXML(s),
		SecLabel:      d.userLabel(s.Name),
	}
	if d.host.arch == "x86_64" { // as on EC2, an idle guest cannot suspend to RAM; other machine types never offer that
		x.PM = &lx.DomainPM{SuspendToMem: &lx.DomainPMPolicy{Enabled: "no"}}
	}
	if partition := d.cfg.Cgroups.Partition(s.Account); partition != "" {
		x.Resource = &lx.DomainResource{Partition: partition}
	}
	switch d.host.accel {
	case hypervisor.AccelKVM:
		// After a delay of the host, the real-time clock catches up on missed ticks, and the PIT does not.
		x.Clock.Timer = []lx.DomainTimer{
			{Name: "rtc", TickPolicy: "catchup"}, {Name: "pit", TickPolicy: "delay"}, {Name: "hpet", Present: "no"},
		}
	case hypervisor.AccelTCG:
		x.Features.TCG = &lx.DomainFeatureTCG{
			TBCache: &lx.DomainFeatureTCGTBCache{Unit: "MiB", Size: uint(d.cfg.TranslationCache)},
		}
	}
	return &x, nil
}

func (d *Driver) osXML(s *hypervisor.Spec) *lx.DomainOS {
	machine := cmp.Or(d.cfg.MachineType, d.host.machine)
	os := &lx.DomainOS{Type: &lx.DomainOSType{Arch: d.host.arch, Machine: machine, Type: "hvm"}}
	os.SMBios = &lx.DomainSMBios{Mode: "sysinfo"}
	switch {
	case s.Boot.Kernel != "":
		os.Kernel, os.Initrd, os.Cmdline = s.Boot.Kernel, s.Boot.Initrd, s.Boot.Cmdline
	case len(s.Disks) > 0:
		os.BootDevices = []lx.DomainBootDevice{{Dev: "hd"}}
	}
	if s.Boot.UEFI {
		// Secure Boot is off, as on EC2: few images are signed with a key that the firmware knows.
		os.Firmware = "efi"
		os.NVRam = &lx.DomainNVRam{NVRam: variablesPath(s.Name), Format: string(hypervisor.Raw)}
		os.FirmwareInfo = &lx.DomainOSFirmwareInfo{Features: []lx.DomainOSFirmwareFeature{
			{Name: "enrolled-keys", Enabled: "no"}, {Name: "secure-boot", Enabled: "no"},
		}}
	}
	return os
}

// smbios returns the SMBIOS information. cloud-init recognizes an EC2 instance by a UUID that begins with ec2, both
// here and as the domain's UUID.
func smbios(s *hypervisor.Spec) *lx.DomainSysInfoSMBIOS {
	serial := s.Identity.Serial
	if serial == "" {
		serial = s.UUID
	}
	entries := func(pairs ...string) (list []lx.DomainSysInfoEntry) {
		for i := 0; i < len(pairs); i += 2 {
			if pairs[i+1] != "" {
				list = append(list, lx.DomainSysInfoEntry{Name: pairs[i], Value: pairs[i+1]})
			}
		}
		return list
	}
	i := &s.Identity
	sm := &lx.DomainSysInfoSMBIOS{System: &lx.DomainSysInfoSystem{
		Entry: entries("manufacturer", i.Manufacturer, "product", i.Product, "serial", serial, "uuid", s.UUID),
	}}
	if v := entries("vendor", i.Manufacturer); v != nil {
		sm.BIOS = &lx.DomainSysInfoBIOS{Entry: v}
	}
	if c := entries("manufacturer", i.Manufacturer, "asset", i.Asset); c != nil {
		sm.Chassis = &lx.DomainSysInfoChassis{Entry: c}
		sm.BaseBoard = []lx.DomainSysInfoBaseBoard{{Entry: c}} // where EC2 Instance Connect reads the id
	}
	return sm
}

func (d *Driver) devicesXML(s *hypervisor.Spec) *lx.DomainDeviceList {
	dev := &lx.DomainDeviceList{}
	for i := range s.Disks {
		dev.Disks = append(dev.Disks, diskXML(&s.Disks[i], targetName(i)))
	}
	for i := range s.NICs {
		dev.Interfaces = append(dev.Interfaces, nicXML(&s.NICs[i]))
	}
	if s.ConsoleLog != "" {
		port := uint(0)
		dev.Serials = []lx.DomainSerial{{
			Source: &lx.DomainChardevSource{Pty: &lx.DomainChardevSourcePty{}},
			Target: &lx.DomainSerialTarget{Port: &port},
			Log:    &lx.DomainChardevLog{File: s.ConsoleLog, Append: "on"},
		}}
	} else {
		dev.Consoles = []lx.DomainConsole{{Source: &lx.DomainChardevSource{Pty: &lx.DomainChardevSourcePty{}}}}
	}
	dev.RNGs = []lx.DomainRNG{{
		Model:   "virtio",
		Backend: &lx.DomainRNGBackend{Random: &lx.DomainRNGBackendRandom{Device: "/dev/urandom"}},
	}}
	dev.MemBalloon = &lx.DomainMemBalloon{Model: "virtio", FreePageReporting: "on"}
	if s.MemoryFile != "" { // a balloon would punch holes in the file, for all VMs that share it
		dev.MemBalloon = &lx.DomainMemBalloon{Model: "none"}
	}
	dev.Controllers = []lx.DomainController{{Type: "usb", Model: "none"}}
	if s.GuestAgent {
		dev.Channels = agentChannels()
	}
	// On PCI Express every device needs a port of its own. Add ports for the VM's devices, and spare ones for later.
	// The 2 stands for the RNG and the balloon.
	used, spare := len(s.Disks)+len(s.NICs)+len(dev.Channels)+2, d.cfg.SparePorts
	if s.AllPorts {
		spare = max(spare, hypervisor.MaxDisks-len(s.Disks))
	}
	for i := range used + spare {
		index := uint(i + 1)
		dev.Controllers = append(dev.Controllers,
			lx.DomainController{Type: "pci", Index: &index, Model: "pcie-root-port"})
	}
	if s.Display {
		dev.Videos = []lx.DomainVideo{{Model: lx.DomainVideoModel{Type: "vga", VRam: 16384, Heads: 1, Primary: "yes"}}}
	} else {
		dev.Videos = []lx.DomainVideo{{Model: lx.DomainVideoModel{Type: "none"}}}
	}
	return dev
}

// hasFreePort reports whether a running VM can take another device. Without PCI Express it needs no port.
func hasFreePort(dev *lx.DomainDeviceList) bool {
	ports, used := 0, len(dev.Disks)+len(dev.Interfaces)+len(dev.RNGs)+len(dev.Channels)
	for _, c := range dev.Controllers {
		if c.Model == "pcie-root-port" {
			ports++
		}
	}
	if dev.MemBalloon != nil && dev.MemBalloon.Model != "none" {
		used++
	}
	return ports == 0 || used < ports
}

func targetName(i int) string { return "vd" + string(rune('a'+i)) }

func diskXML(d *hypervisor.Disk, target string) lx.DomainDisk {
	x := lx.DomainDisk{
		Device: "disk",
		Driver: &lx.DomainDiskDriver{Name: "qemu", Type: string(d.Format), Discard: "unmap", IOThread: new(uint(1))},
		Target: &lx.DomainDiskTarget{Dev: target, Bus: "virtio"},
		Serial: d.Serial,
		Alias:  &lx.DomainAlias{Name: diskAlias + d.Serial},
	}
	if d.ReadOnly {
		x.ReadOnly = &lx.DomainDiskReadOnly{}
	}
	if d.Shareable {
		x.Shareable, x.Driver.Cache = &lx.DomainDiskShareable{}, "writeback" // the VMs share the cache of the host
	}
	if d.Limits != (hypervisor.Limits{}) {
		x.IOTune = &lx.DomainDiskIOTune{TotalIopsSec: d.Limits.IOPS, TotalBytesSec: d.Limits.Bytes}
	}
	if n := d.NBD; n != nil {
		host := lx.DomainDiskSourceHost{Transport: "unix", Socket: n.Socket}
		if n.Socket == "" {
			host = lx.DomainDiskSourceHost{Name: n.Host, Port: strconv.Itoa(n.Port)}
		}
		x.Source = &lx.DomainDiskSource{Network: &lx.DomainDiskSourceNetwork{
			Protocol: "nbd", Name: n.Export, Hosts: []lx.DomainDiskSourceHost{host},
		}}
		// The NBD server has its own cache and durability. If it fails, the VM is paused, and its writes do not fail.
		x.Driver.Cache, x.Driver.ErrorPolicy, x.Driver.RErrorPolicy = "none", "stop", "stop"
		return x
	}
	if d.RBD != nil {
		// Without librbd's cache, a write is durable when it completes.
		x.Source, x.Driver.Cache, x.Driver.ErrorPolicy, x.Driver.RErrorPolicy = rbdXML(d), "none", "stop", "stop"
		return x
	}
	x.Source = layerXML(d, d.Path)
	if d.Base || d.Shareable {
		x.Source.File.SecLabel = noRelabel()
	}
	// If the host's disk is full, the VM is paused, so that no data is lost. Other errors are reported to the guest.
	x.Driver.ErrorPolicy = "enospace"
	if x.Driver.Cache == "" && hasDirectIO(d) {
		x.Driver.Cache = "none"
	}
	// The files are opened through an NBD server. Pause the VM if the server fails.
	if d.Through != "" {
		x.Driver.Cache, x.Driver.ErrorPolicy, x.Driver.RErrorPolicy = "writeback", "stop", "stop"
	}
	x.BackingStore = &lx.DomainDiskBackingStore{} // ends the chain: the daemon must not look for more
	if b := d.Backing; b != nil {
		x.BackingStore = &lx.DomainDiskBackingStore{
			Format:       &lx.DomainDiskFormat{Type: string(b.Format)},
			Source:       &lx.DomainDiskSource{File: &lx.DomainDiskSourceFile{File: b.Path, SecLabel: noRelabel()}},
			BackingStore: &lx.DomainDiskBackingStore{},
		}
		if b.Export != "" {
			x.BackingStore.Source = exportXML(b.Path, b.Export)
			x.Driver.ErrorPolicy, x.Driver.RErrorPolicy = "stop", "stop"
		}
	}
	for _, layer := range slices.Backward(d.Layers) {
		x.BackingStore = &lx.DomainDiskBackingStore{
			Format: &lx.DomainDiskFormat{Type: string(hypervisor.QCOW2)}, Source: layerXML(d, layer),
			BackingStore: x.BackingStore,
		}
	}
	return x
}

// hasDirectIO reports whether all files of a disk can be opened with O_DIRECT, bypassing the host's page cache.
func hasDirectIO(d *hypervisor.Disk) bool {
	files := append([]string{d.Path}, d.Layers...)
	if b := d.Backing; b != nil && b.Export == "" {
		files = append(files, b.Path)
	}
	for _, path := range files {
		fd, err := unix.Open(path, unix.O_RDONLY|platform.OpenDirect|unix.O_CLOEXEC, 0)
		if err != nil {
			return false
		}
		_ = unix.Close(fd)
	}
	return true
}

func exportXML(socket, name string) *lx.DomainDiskSource {
	return &lx.DomainDiskSource{Network: &lx.DomainDiskSourceNetwork{
		Protocol: "nbd", Name: name, Hosts: []lx.DomainDiskSourceHost{{Transport: "unix", Socket: socket}},
	}}
}

// noRelabel returns a label that keeps the daemon from changing the owner of a shared file.
func noRelabel() []lx.DomainDeviceSecLabel {
	return []lx.DomainDeviceSecLabel{{Model: "dac", Relabel: "no"}}
}

func nicXML(n *hypervisor.NIC) lx.DomainInterface {
	x := lx.DomainInterface{
		MAC:    &lx.DomainInterfaceMAC{Address: strings.ToLower(n.MAC)},
		Source: &lx.DomainInterfaceSource{Ethernet: &lx.DomainInterfaceSourceEthernet{}},
		Target: &lx.DomainInterfaceTarget{Dev: n.Tap, Managed: "no"},
		Model:  &lx.DomainInterfaceModel{Type: "virtio"},
		ROM:    &lx.DomainROM{Enabled: "no"},
		Alias:  &lx.DomainAlias{Name: aliasOfNIC(n.MAC)},
	}
	if n.Queues > 1 { // without a name of a driver, the daemon uses vhost where the host has it
		x.Driver = &lx.DomainInterfaceDriver{Queues: uint(n.Queues)}
	}
	if n.MTU > 0 {
		x.MTU = &lx.DomainInterfaceMTU{Size: uint(n.MTU)}
	}
	return x
}

// sameSource reports whether a domain's disk has the same file or export as d.
func sameSource(x *lx.DomainDisk, d *hypervisor.Disk) bool {
	if x.Source == nil {
		return false
	}
	if n := d.NBD; n != nil {
		w := x.Source.Network
		if w == nil || w.Protocol != "nbd" || w.Name != n.Export || len(w.Hosts) != 1 {
			return false
		}
		h := w.Hosts[0]
		return h.Socket == n.Socket && (n.Socket != "" || h.Name == n.Host && h.Port == strconv.Itoa(n.Port))
	}
	if d.RBD != nil {
		return pathOf(x.Source) == d.RBD.Source()
	}
	return pathOf(x.Source) == d.Path
}

// freeTarget returns the first device name that none of the descriptions uses.
func freeTarget(domains ...*lx.Domain) (string, error) {
	used := map[string]bool{}
	for _, x := range domains {
		if x == nil || x.Devices == nil {
			continue
		}
		for i := range x.Devices.Disks {
			if t := x.Devices.Disks[i].Target; t != nil {
				used[t.Dev] = true
			}
		}
	}
	for i := range hypervisor.MaxDisks {
		if name := targetName(i); !used[name] {
			return name, nil
		}
	}
	return "", fmt.Errorf("%w: the VM has %d disks already", hypervisor.ErrInvalid, hypervisor.MaxDisks)
}

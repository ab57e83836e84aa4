package compute

// mirrored reports whether all volumes of an instance are meant to have a copy on a second host.
func (c *change) mirrored(*Instance) (bool, error) { return false, nil }

// recoveryHost returns the other host that has a current copy of all volumes of an instance; "" if there is none.
func (c *change) recoveryHost(*Instance) (string, error) { return "", nil }

// immovable returns why the volumes of an instance cannot go to another host; "" if they can.
func (c *change) immovable(i *Instance) (string, error) {
	h, err := getHost(c.v, i.Host)
	if err != nil || h.Hypervisor == "test" {
		return "", err
	}
	return "its volumes cannot be copied to another host", nil
}

// moveVolumes gives the volumes of an instance to another host. lost says that the first host does not answer.
func (c *change) moveVolumes(i *Instance, from, to string, lost bool) error {
	for _, disk := range i.Disks {
		d, rev, err := getVolume(c.v, i.Account, disk.Volume)
		if err != nil {
			return err
		}
		c.b.Delete(volumeWorkRow(from, d.ID))
		d.Host = to
		c.putVolume(d, rev)
	}
	return nil
}

// drainVolumes returns the number of volumes that keep a host from being empty.
func (c *change) drainVolumes(host string) (left int, err error) {
	err = scan(c.v, rowVolume, func(_ []byte, d *Volume) error {
		if d.Host == host {
			left++
		}
		return nil
	})
	return left, err
}

package network

// The states of an attachment that the host of its instance has yet to complete.
const (
	Attaching = "attaching"
	Detaching = "detaching" // the interface carries no packets any more
)

// IsDetaching reports whether the interface is being detached from its instance.
func (n *Interface) IsDetaching() bool { return n.Attachment != nil && n.Attachment.State == Detaching }

// SetAttachmentState sets the state of an attachment: [Detaching], or "" for one that is complete. It does nothing if
// the interface no longer has that attachment.
func (tx *Tx) SetAttachmentState(eni, attachment, state string) error {
	return tx.withAttachment(eni, attachment, func(nic *Interface) {
		c := nic.edit()
		c.Attachment.State = state
		if state == Detaching {
			c.Attachment.DeleteOnTermination = false
		}
		update(tx, tx.state().interfaces, eni, c)
	})
}

// Detach removes an attachment. It does nothing if the interface no longer has that attachment.
func (tx *Tx) Detach(eni, attachment string) error {
	return tx.withAttachment(eni, attachment, tx.detach)
}

func (tx *Tx) withAttachment(eni, attachment string, change func(*Interface)) error {
	return tx.locked(func() error {
		nic := read(tx, tx.state().interfaces, eni)
		if nic != nil && nic.Attachment != nil && nic.Attachment.ID == attachment {
			change(nic)
		}
		return nil
	})
}

// SetBandwidth sets the bandwidth of an instance in each direction, in Mbit/s. 0 means no limit.
func (tx *Tx) SetBandwidth(instance string, mbps int) error {
	return tx.locked(func() error {
		for _, nic := range tx.ofInstance(instance) {
			c := nic.edit()
			c.Attachment.Mbps = mbps
			update(tx, tx.state().interfaces, c.ID, c)
		}
		return nil
	})
}

package iam

import (
	"bytes"
	"context"
	"fmt"
	"image/png"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pquerna/otp/totp"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// MaxMFADevices is the number of devices that can be enabled for a user.
const MaxMFADevices = 8

const qrCodePixels = 250

// validSerial matches the serial numbers that requests can name.
var validSerial = regexp.MustCompile(`^[\w+=/:,.@-]{1,256}$`)

// MFADevices manages virtual MFA devices, which show time-based one-time passwords (RFC 6238), and checks their codes.
//
//   - A code works once among all nodes, because a commit records its use.
//   - Wrong codes are counted in the row of the user, so neither other nodes nor a restart give further guesses.
//   - A seed is stored sealed, and only Create returns it.
type MFADevices struct{ iam *Service }

// MFADevice is a virtual MFA device. Its serial number is its ARN.
type MFADevice struct {
	Entity
	User    *User // nil unless the device is enabled
	Enabled time.Time
}

// NewMFADevice is a device with the setup data that an authenticator app needs.
type NewMFADevice struct {
	Entity
	Seed   Secret // in base32
	QRCode Secret // a PNG image
}

// Create creates a device that is not yet assigned to a user.
func (m *MFADevices) Create(ctx context.Context, account, name string, o Options) (NewMFADevice, error) {
	if !validSerial.MatchString(KindMFADevice.ARN(account, o.Path, name)) {
		return NewMFADevice{}, invalid("The path and the name of an MFA device must give a serial number of at most " +
			"256 letters, digits and characters +=/:,.@_-")
	}
	key, err := totp.Generate(totp.GenerateOpts{Issuer: "Aureole", AccountName: name + "@" + account})
	if err != nil {
		return NewMFADevice{}, fmt.Errorf("iam: seed of an MFA device: %w", err)
	}
	seed := NewSecret(key.Secret())
	r := &deviceRecord{Sealed: m.iam.sealer.Seal(kinds[KindMFADevice].row+account+name, seed)}
	if err := m.iam.create(ctx, Holder{KindMFADevice, account, name}, o, r); err != nil {
		return NewMFADevice{}, err
	}
	var file bytes.Buffer
	picture, err := key.Image(qrCodePixels, qrCodePixels)
	if err == nil {
		err = png.Encode(&file, picture)
	}
	if err != nil {
		return NewMFADevice{}, fmt.Errorf("iam: QR code of an MFA device: %w", err)
	}
	return NewMFADevice{r.entity(), seed, NewSecret(file.String())}, nil
}

// List returns the devices of an account, sorted by name.
func (m *MFADevices) List(_ context.Context, account string) ([]MFADevice, error) {
	return list(m.iam, KindMFADevice, account, (*directory).device)
}

// OfUser returns the devices that are enabled for a user.
func (m *MFADevices) OfUser(_ context.Context, user Holder) ([]MFADevice, error) {
	return get(m.iam, user, func(d *directory, u *userRecord) (all []MFADevice) {
		for _, r := range d.devicesOf(u) {
			all = append(all, d.device(r))
		}
		return all
	})
}

func (d *directory) device(r *deviceRecord) MFADevice {
	u, ok := d.byID[r.User].(*userRecord)
	if !ok {
		return MFADevice{Entity: r.entity()}
	}
	return MFADevice{r.entity(), new(d.user(u)), unixTime(r.Enabled)}
}

func (d *directory) devicesOf(u *userRecord) (all []*deviceRecord) {
	for _, name := range u.Devices {
		if r, ok := d.lookup(Holder{KindMFADevice, u.Account, name}).(*deviceRecord); ok && r.User == u.ID {
			all = append(all, r)
		}
	}
	return all
}

// changeDevice applies f to a user and to a device of the user's account, and commits both.
func (m *MFADevices) changeDevice(
	ctx context.Context, user Holder, serial string, f func(*userRecord, *deviceRecord) error,
) error {
	return change(ctx, m.iam, user, func(d *directory, b *kv.Batch, u *userRecord) error {
		r, ok := d.byARN[serial].(*deviceRecord)
		if !ok || r.Account != u.Account {
			return KindMFADevice.NotFound(serial)
		}
		r = clone(r)
		err := f(u, r)
		putRecord(b, u)
		putRecord(b, r)
		return err
	})
}

// NotDeviceOf returns the error for a device that is not enabled for a user.
func NotDeviceOf(user, serial string) error {
	return notFound("MFA device %s is not associated with user %s.", serial, user)
}

// Enable enables a device for a user, who proves possession with two consecutive codes.
func (m *MFADevices) Enable(ctx context.Context, user Holder, serial string, first, second Secret) error {
	return m.changeDevice(ctx, user, serial, func(u *userRecord, r *deviceRecord) error {
		switch {
		case r.User != "":
			return errs.New(errs.Exists, EntityAlreadyExists, "MFA Device is already in use.")
		case len(u.Devices) >= MaxMFADevices:
			return overQuota("MFADevicesPerUser", MaxMFADevices)
		}
		u.Devices, r.User, r.Enabled = append(u.Devices, r.Name), u.ID, time.Now().Unix()
		return m.synchronize(r, first, second)
	})
}

// Resync learns from two consecutive codes how far the clock of a user's device is off.
func (m *MFADevices) Resync(ctx context.Context, user Holder, serial string, first, second Secret) error {
	return m.changeDevice(ctx, user, serial, func(u *userRecord, r *deviceRecord) error {
		if r.User != u.ID {
			return NotDeviceOf(u.Name, serial)
		}
		return m.synchronize(r, first, second)
	})
}

// Deactivate removes a device from a user. As in AWS, the sessions that were begun with the device continue.
func (m *MFADevices) Deactivate(ctx context.Context, user Holder, serial string) error {
	return m.changeDevice(ctx, user, serial, func(u *userRecord, r *deviceRecord) error {
		if r.User != u.ID {
			return NotDeviceOf(u.Name, serial)
		}
		u.Devices = slices.DeleteFunc(u.Devices, func(name string) bool { return name == r.Name })
		r.User, r.Enabled = "", 0
		return nil
	})
}

// Reset lets the operator recover a user or a root whose device is lost. It deletes the devices and clears the failure
// count. Because somebody else may have a device, it also revokes the user's sign-ins, links and session tokens. It
// returns the user and the serial numbers of the devices.
func (m *MFADevices) Reset(ctx context.Context, user Holder) (of Entity, serials []string, err error) {
	err = change(ctx, m.iam, user, func(d *directory, b *kv.Batch, u *userRecord) error {
		of, serials = u.entity(), nil
		for _, r := range d.devicesOf(u) {
			serials = append(serials, r.arn)
		}
		d.planDeleteDevices(b, u)
		for id, in := range d.signIns[u.Account] {
			// Match the user's sign-ins, its single-use grants, and whatever began with one of its access keys.
			if strings.TrimPrefix(in.Holder, grantsOf) == u.ID || slices.Contains(u.Keys, in.Key) {
				b.Delete(signInRow(u.Account, id))
			}
		}
		u.Devices, u.WrongCodes, u.BlockedUntil, u.Resets = nil, 0, 0, u.Resets+1
		putRecord(b, u)
		return nil
	})
	return of, serials, err
}

func (d *directory) planDeleteDevices(b *kv.Batch, u *userRecord) {
	for _, r := range d.devicesOf(u) {
		b.Delete(r.row())
	}
}

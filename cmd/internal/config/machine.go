package config

import (
	"github.com/aureole-cloud/aureole/storage/clock"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// Machine holds the machine dependencies that testing/synctest does not virtualize. The zero value is the real
// computer. No setting changes it; package cloudtest does.
type Machine struct {
	Network platform.Network
	Clocks  clock.Machine
	CPULoad func() float64 // see throttle.Config.Load
}

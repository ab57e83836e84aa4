package blobpool_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobpool/devicetest"
)

func TestLocalDeviceMeetsTheContract(t *testing.T) {
	devicetest.Run(t, func(_ *testing.T, d blobpool.Device) blobpool.Device { return d })
}

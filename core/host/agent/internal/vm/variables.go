package vm

import (
	"fmt"

	"github.com/klauspost/compress/zstd"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// PackVariables compresses a store of UEFI variables for a record. It returns hypervisor.ErrInvalid if the result is
// too large.
func PackVariables(store []byte) ([]byte, error) {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	packed := z.EncodeAll(store, nil)
	if len(packed) > records.MaxVariables {
		return nil, fmt.Errorf("%w: the UEFI variables take %d bytes compressed, more than %d", hypervisor.ErrInvalid,
			len(packed), records.MaxVariables)
	}
	return packed, nil
}

// UnpackVariables reverses PackVariables.
func UnpackVariables(packed []byte) ([]byte, error) {
	if len(packed) == 0 {
		return nil, nil
	}
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(hypervisor.MaxVariables))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	store, err := z.DecodeAll(packed, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: UEFI variables: %w", hypervisor.ErrInvalid, err)
	}
	return store, nil
}

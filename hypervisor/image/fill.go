package image

import (
	"context"
	"errors"
	"iter"

	"github.com/aureole-cloud/aureole/hypervisor"
)

const (
	// clusterSize is the qcow2 cluster size of a disk's lowest overlay: the unit in which it overrides its backing
	// file.
	clusterSize = 64 << 10
	// syncEvery is how many bytes Fill writes before it syncs them, so that it can stop soon.
	syncEvery = 32 << 20
)

// Fill copies the backing file's data into a disk's only overlay (layer), making the disk independent of that file. No
// VM may use the disk. blocks yields the numbers of the backing file's blocks that have data, and read returns one
// block; blockSize is a multiple of 64 KiB. Fill writes only the clusters that the layer has not allocated. So the disk
// has the same content at every moment, and a second call continues where the first ended.
func Fill(
	ctx context.Context, d *hypervisor.Disk, blockSize int64, blocks iter.Seq2[int64, error],
	read func(block int64) ([]byte, error),
) (err error) {
	// List the clusters that the overlay itself has allocated (depth 1).
	clusters, err := Blocks(ctx, d, clusterSize, 1)
	if err != nil {
		return err
	}
	var covered bitset
	for n := range clusters {
		covered.add(n, n+1)
	}
	alone := *d
	alone.Backing = nil
	dev, err := Open(context.WithoutCancel(ctx), &alone) // a killed qemu-nbd would leave unused clusters in the file
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	written := 0
	for block, err := range blocks {
		var data []byte
		for at := int64(0); at < blockSize && err == nil; at += clusterSize {
			offset := block*blockSize + at
			if covered.has(offset / clusterSize) {
				continue
			}
			if data == nil {
				if data, err = read(block); err != nil {
					return err
				}
			}
			_, err = dev.WriteAt(data[at:][:clusterSize], offset)
			if written += clusterSize; err == nil && written%syncEvery == 0 {
				err = dev.Sync()
			}
		}
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

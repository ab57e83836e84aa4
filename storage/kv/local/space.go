package local

import (
	"sync/atomic"
	"time"
)

// spaceState is the result of the last check of the free space.
type spaceState struct {
	free  atomic.Uint64
	known atomic.Bool // the file system reports its free space
	low   atomic.Bool
}

// Free returns the free bytes of the device at the last check; false if the file system does not report them.
func (st *pebbleStore) Free() (uint64, bool) { return st.space.free.Load(), st.space.known.Load() }

// watchSpace checks the free space regularly until the store is closed.
func (st *pebbleStore) watchSpace() {
	defer st.tasks.Done()
	t := time.NewTicker(st.cfg.SpaceInterval)
	defer t.Stop()
	for {
		select {
		case <-st.closed:
			return
		case <-t.C:
			st.measureSpace()
		}
	}
}

// measureSpace sets low if less than the reserve is free. It clears low only when an eighth more is free, so that it
// does not change all the time.
func (st *pebbleStore) measureSpace() {
	usage, err := st.cfg.FS.GetDiskUsage(st.cfg.Dir)
	if err != nil {
		return // the file system does not support this; writes still wait if the device is full
	}
	st.space.free.Store(usage.AvailBytes)
	st.space.known.Store(true)
	reserve := st.cfg.ReserveBytes
	low := st.space.low.Load()
	switch {
	case !low && usage.AvailBytes < reserve:
		st.space.low.Store(true)
		st.log.Error("device is low on space; the metadata store refuses puts",
			"free", usage.AvailBytes, "reserve", reserve)
	case low && usage.AvailBytes >= reserve+reserve/8:
		st.space.low.Store(false)
		st.log.Info("device has space again", "free", usage.AvailBytes, "reserve", reserve)
	}
}

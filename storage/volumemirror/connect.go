package volumemirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// Placement is what the caller's record says about the mirror.
type Placement struct {
	Epoch   uint32 // grows whenever the mirror is replaced, or the copies swap their roles
	Rebuild uint32 // changes whenever the mirror is replaced, or is to be overwritten whatever it holds
	InSync  bool
}

// ErrSplitBrain means that the local copy was rolled back and then used without the mirror. Each copy has writes that
// the other lacks, so the mirror is left alone until Placement.Rebuild changes.
var ErrSplitBrain = errors.New("volumemirror: each copy has writes that the other lacks")

// greeting is the mirror's response to opHello.
type greeting struct {
	flushes flushCount
	bitmap
	files sizes
}

// Connect finds out which copy is newer and where they may differ, and sends all later changes to the mirror. The other
// end of conn calls [Files.Serve]. The set keeps conn, and closes it. Call [Set.Resync] next.
func (s *Set) Connect(ctx context.Context, conn net.Conn, p Placement) error {
	m := &mirror{link: newLink(conn), Placement: p}
	defer context.AfterFunc(ctx, func() { m.end(ctx.Err()) })()
	s.Disconnect()
	response, failed := m.start(message{op: opHello})()
	in := &peer.Decoder{Rest: response}
	theirs := &greeting{flushCount{in.Uint(), in.Uint()}, readBitmap(in), readSizes(in)}
	err := s.locked(ctx, func() error {
		if failed != nil || in.Err != nil { // its host responds, but its copy does not
			return errors.Join(cmp.Or(failed, in.Err), s.markStale(ctx))
		}
		return s.adopt(ctx, m, theirs)
	})
	if err != nil {
		m.end(err)
	}
	return err
}

func (s *Set) adopt(ctx context.Context, m *mirror, theirs *greeting) error {
	var mine sizes
	if err := s.onDisk(func() (err error) {
		mine, err = s.local.list()
		return err
	}); err != nil {
		return err
	}
	related := theirs.completed > 0 && theirs.rebuild == uint64(m.Rebuild)
	older := related && s.local.olderThan(&theirs.bitmap)
	// Files that stay open are not rolled back. So a hostile mirror cannot claim the volume whenever it likes.
	mayYield := related && m.InSync && s.trusted.Load() && !s.verified
	switch {
	case mayYield && (older || theirs.hasMoreThan(s.local.flushes, mine)):
		s.fail(ErrOutdated)
		return ErrOutdated
	// A copy from a later rebuild means that the caller's record is outdated.
	case older, theirs.completed > 0 && theirs.rebuild > uint64(m.Rebuild):
		return cmp.Or(s.markStale(ctx), ErrSplitBrain)
	}
	s.verified = true
	full := !related || theirs.olderThan(&s.local.bitmap)
	differ := maps.Clone(theirs.dirty)
	maps.DeleteFunc(differ, func(at region, _ uint64) bool { return full || mine[at.file] == 0 })
	for name := range mine {
		if size, ok := theirs.files[name]; !full && (!ok || theirs.truncated(name, size)) {
			differ[region{name, wholeFile}] = allBlocks
		}
	}
	if err := s.onDisk(func() error { return s.local.markDirty(differ, true) }); err != nil {
		return err
	}
	m.was, m.todo = theirs, maps.Clone(s.local.dirty)
	if full { // no bit is needed: until the next checkpoint, every connection comes to the same conclusion
		for name := range mine {
			m.todo[region{name, wholeFile}] = allBlocks
		}
	}
	if full || !maps.Equal(mine, theirs.files) {
		if err := s.markStale(ctx); err != nil {
			return err
		}
		if err := m.setSizes(mine, theirs.files); err != nil {
			return err
		}
	}
	m.equal.Store(len(m.todo) == 0)
	s.mirror.Swap(m).disconnect(errDisconnected)
	return nil
}

// hasMoreThan reports whether the mirror has received something since the last checkpoint that the primary has lost.
func (g *greeting) hasMoreThan(flushes flushCount, files sizes) bool {
	if g.flushes.completed != flushes.begun {
		return g.flushes.completed > flushes.begun
	}
	for name, size := range g.files {
		if size > files[name] {
			return true
		}
	}
	return false
}

// setSizes gives the mirror the same file names and sizes.
func (m *mirror) setSizes(mine, theirs sizes) error {
	for name := range theirs {
		if _, ok := mine[name]; !ok && len(name) <= maxNameLen {
			_ = m.call(message{op: opRemove, name: name}) // an error ends the link
		}
	}
	for name, size := range mine {
		if have, ok := theirs[name]; !ok || have != size {
			_ = m.call(message{op: opResize, name: name, length: size})
		}
	}
	return m.err()
}

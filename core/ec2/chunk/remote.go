package chunk

import (
	"context"
	"iter"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Remote is another node's [Store], for a host without direct access to metadata or objects. That node holds the keys,
// and decides which maps the host may use. Each method corresponds to the [Store] method of the same name.
type Remote interface {
	Stored(ctx context.Context, id string, index int64) (Hash, []byte, error)
	Read(ctx context.Context, id string, index int64) ([]byte, error)
	Blocks(ctx context.Context, id string, from int64) ([]int64, error)
	Start(ctx context.Context, id, parent string) (hasParent bool, err error)
	Write(ctx context.Context, id string, blocks []Block) error
	Damaged(ctx context.Context, id string) ([]int64, error)
}

// UseRemote redirects Upload, Export and all Readers to another node. No other method works afterwards. Call it before
// any other method.
func (s *Store) UseRemote(r Remote) { s.remote = r }

// Stored returns the hash of a block of a sealed map, and its chunk as it is stored. The chunk is not verified. A block
// of zeros has none.
func (s *Store) Stored(ctx context.Context, id string, index int64) (Hash, []byte, error) {
	h, object, err := s.locate(ctx, id, index)
	if err != nil || object == "" {
		return Hash{}, nil, err
	}
	body, err := s.download(ctx, object)
	if kind := errs.KindOf(err); kind == errs.NotFound || kind == errs.Corrupt {
		return h, nil, nil // the empty data fails to decode
	}
	return h, body, err
}

// readRemote decodes a block itself. So the other node has little work, and needs the key only to record damage.
func (s *Store) readRemote(ctx context.Context, id string, k Key, index int64) ([]byte, error) {
	h, body, err := s.remote.Stored(ctx, id, index)
	if err != nil {
		return nil, err
	}
	if h == (Hash{}) {
		return make([]byte, Size), nil
	}
	if block, err := s.decode(k, h, body); err == nil && len(block) == Size {
		return block, nil
	}
	return s.remote.Read(ctx, id, index)
}

// Blocks returns the indexes of the next 256 non-zero blocks of a sealed map, starting at an index; fewer at the end.
func (s *Store) Blocks(ctx context.Context, id string, from int64) (some []int64, _ error) {
	for index, err := range s.nonZero(ctx, id, from) {
		if err != nil {
			return nil, err
		}
		if some = append(some, index); len(some) == pageBlocks {
			break
		}
	}
	return some, nil
}

// nonZero yields the indexes of the non-zero blocks of a sealed map, starting at an index. The sequence ends after an
// error.
func (s *Store) nonZero(ctx context.Context, id string, from int64) iter.Seq2[int64, error] {
	return func(yield func(int64, error) bool) {
		if s.remote == nil {
			for c, err := range s.Diff(ctx, "", id, from) {
				if !yield(c.Index, err) {
					break
				}
			}
			return
		}
		for next := from; ; {
			some, err := s.remote.Blocks(ctx, id, next)
			if err != nil {
				yield(0, err)
				return
			}
			for _, index := range some {
				next = index + 1
				if !yield(index, nil) {
					return
				}
			}
			if len(some) < pageBlocks {
				return
			}
		}
	}
}

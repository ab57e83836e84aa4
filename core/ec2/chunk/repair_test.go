package chunk_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
)

func TestGoodDataRepairsDamage(t *testing.T) {
	ctx, k, good := t.Context(), chunk.Plain("owner"), block(1, 1)
	for name, second := range map[string]func(*chunk.Store){
		"written again": func(s *chunk.Store) { check(t, s.Create(ctx, "b", ""), s.Write(ctx, "b", k, good)) },
		"inherited": func(s *chunk.Store) {
			if _, err := s.Read(ctx, "a", k, 1); !errors.Is(err, chunk.ErrDamaged) {
				t.Fatalf("a damaged block: %v", err)
			}
			check(t, s.Create(ctx, "b", "a"),
				s.Repair(ctx, "b", k, bytes.NewReader(append(make([]byte, chunk.Size), good.Data...))))
		},
	} {
		s, w := open(t)
		check(t, store(ctx, s, "a", "", k, good))
		for object := range w.objects {
			w.objects[object] = []byte("damaged")
		}
		second(s)
		_, err := s.Seal(ctx, "b")
		check(t, err)
		for _, id := range []string{"a", "b"} {
			if data, err := s.Read(ctx, id, k, 1); err != nil || !bytes.Equal(data, good.Data) {
				t.Errorf("%s: map %s does not have the block: %v", name, id, err)
			}
			check(t, s.Delete(ctx, id), s.Collect(ctx))
		}
		if len(w.objects) != 0 {
			t.Errorf("%s: %d objects are left", name, len(w.objects))
		}
	}
}

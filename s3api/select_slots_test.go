package s3api

import "testing"

func TestAnAccountCannotTakeAllSlotsForQueries(t *testing.T) {
	s := newSelects(32)
	take := func(account string) (slots []*selectSlot) {
		for {
			slot, err := s.enter(account)
			if err != nil {
				return slots
			}
			slots = append(slots, slot)
		}
	}
	a, b := take("a"), take("b")
	if len(a) != 16 || len(b) != 8 {
		t.Errorf("two accounts got %d and %d of 32 slots, want 16 and 8", len(a), len(b))
	}
	for _, slot := range append(a, b...) {
		slot.release()
	}
	if anonymous := take(""); len(anonymous) != 8 {
		t.Errorf("anonymous callers got %d slots, want 8", len(anonymous))
	}
}

package autoscaling

import "testing"

func TestRecurrenceWithAnEmptyItemIsInvalid(t *testing.T) {
	for text, valid := range map[string]bool{"1,2 * * * *": true, "1,,2 * * * *": false, "0 0 * , *": false} {
		if _, err := (&Schedule{Recurrence: text}).recurrence(); (err == nil) != valid {
			t.Errorf("%q gave %v, want valid = %t", text, err, valid)
		}
	}
}

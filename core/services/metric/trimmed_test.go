package metric

import (
	"strings"
	"testing"
)

func TestTrimmedStatistics(t *testing.T) {
	var d Distribution
	for _, x := range []float64{1, 2, 3, 4, 5, 6, 7, 8, 9, 1000} {
		d.Add(x, 1)
	}
	for name, want := range map[string]float64{
		"tm90": 5, "TM(10%:90%)": 5.5, "TM(80%:)": 504.5, "TM(2:4)": 3.5, "IQM": 5.5, "wm90": 5.4, "WM(3:5)": 4.3,
		"tc90": 9, "TC(:3)": 3, "ts50": 15, "TS(8:)": 1009, "PR(:3)": 30, "PR(2000:)": 0,
	} {
		if got, ok := d.Statistic(name); !ok || got != want || !IsExtended(name) {
			t.Errorf("%s is %v, %t, want %v", name, got, ok, want)
		}
	}
	for name := range strings.FieldsSeq("tm tm0 tm101 TM(:) TM(5:1) TM(1:9%) TM(:INF) TM(1:2 TM( pr9 TM(2000:)") {
		if got, ok := d.Statistic(name); ok {
			t.Errorf("%s is %v, want no value", name, got)
		}
	}
}

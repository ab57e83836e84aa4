package meter_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

func TestLongTagsDoNotDisplaceAShortOne(t *testing.T) {
	var set tags.Set
	for n := range 49 {
		set = append(set, tags.Tag{Key: fmt.Sprint(n), Value: strings.Repeat("<", 256>>(n/4))})
	}
	text := meter.EncodeTags(append(set, tags.Tag{Key: "team", Value: "the storage team"}))
	var kept map[string]string
	if err := json.Unmarshal([]byte(text), &kept); err != nil || kept["team"] == "" || len(text) > 8400 {
		t.Errorf("%d bytes have the team %q (%v), want it within about 8 KiB", len(text), kept["team"], err)
	}
}

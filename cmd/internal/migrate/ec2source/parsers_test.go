package ec2source

import (
	"encoding/json"
	"strings"
	"testing"
)

func FuzzBlockPage(f *testing.F) {
	f.Add([]byte(`{"BlockSize":524288,"Blocks":[{"BlockIndex":3},{"BlockIndex":4}]}`))
	f.Add([]byte(`{"BlockSize":524288,"Blocks":[{"BlockIndex":3},{"BlockIndex":3}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		page, err := parseBlockPage(text, 2, 9)
		seen := map[int64]bool{}
		for _, b := range page.Blocks {
			if err == nil && (seen[b.BlockIndex] || b.BlockIndex < 2 || b.BlockIndex > 8) {
				t.Errorf("the block %d was accepted", b.BlockIndex)
			}
			seen[b.BlockIndex] = true
		}
	})
}

func FuzzTrustPolicy(f *testing.F) {
	const own = "111111111111"
	for _, principal := range []string{
		`"*"`, `{"AWS":"` + own + `"}`, `{"AWS":["` + own + `","222222222222"]}`, `{"AWS":222222222222}`,
		`{},"Principal":{"AWS":"\u002a"}`,
	} {
		f.Add(`{"Statement":{"Principal":` + principal + `}}`)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var p struct{ Statement struct{ Principal any } }
		if checkTrust(text, own) != nil || json.Unmarshal([]byte(text), &p) != nil {
			return
		}
		shown, _ := json.Marshal(p.Statement.Principal)
		for _, stranger := range []string{`"*"`, `"222222222222"`, `":222222222222`} {
			if strings.Contains(string(shown), stranger) {
				t.Errorf("the principal %s was accepted", shown)
			}
		}
	})
}

func TestServiceURLs(t *testing.T) {
	for ec2, want := range map[string]string{
		"http://c:8773/services/Eucalyptus/":  "http://c:8773/services/Euare http://c:8773/services/objectstorage",
		"https://compute.c:8773/":             "https://iam.c:8773 https://s3.c:8773",
		"https://ec2.eu-west-1.amazonaws.com": "https://iam.amazonaws.com https://s3.eu-west-1.amazonaws.com",
	} {
		if got := serviceURL(ec2, "iam") + " " + serviceURL(ec2, "s3"); got != want {
			t.Errorf("%s gives %s, want %s", ec2, got, want)
		}
	}
}

package queryclient

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestListFollowsPagesAndRefusesWhatIsNoList(t *testing.T) {
	for last, want := range map[string]int{
		"<ListResponse><set><item/></set></ListResponse>":       2,
		"<ListResponse><nextToken>a</nextToken></ListResponse>": 0, // for ever
		"<ListResponse><set><item/></set>":                      0,
		"<html/>":                                               0,
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("NextToken") == "" {
				fmt.Fprint(w, "<ListResponse><set><item/></set><nextToken>a</nextToken></ListResponse>")
			} else {
				fmt.Fprint(w, last)
			}
		}))
		c := Client{Config: Static(s.URL, "region", "key", "secret"), Service: "ec2"}
		all, err := c.List(t.Context(), "List", "set", nil)
		s.Close()
		if len(all) != want || errors.Is(err, ErrMalformed) != (want == 0) {
			t.Errorf("the page %s gave %d members and %v, want %d", last, len(all), err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`<?xml version="1.0"?><a xmlns:e="x"><e:b>1</e:b><c><![CDATA[2]]></c></a>`)
	f.Add("</a>")
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := Parse(strings.NewReader(text)); err == nil && n.size() > 21*len(text) {
			t.Errorf("%d bytes take %d in memory", len(text), n.size())
		}
	})
}

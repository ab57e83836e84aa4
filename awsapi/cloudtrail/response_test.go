package cloudtrail

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/services/audit"
)

func recorded(output []byte) (string, *audit.Record) {
	r := new(audit.Record)
	text, ok := (&cleaner{record: r}).response(new(translator), output).(audit.Compact)
	if !ok {
		return "null", r
	}
	return string(text), r
}

func TestResponse(t *testing.T) {
	const head = `<?xml version="1.0" encoding="UTF-8"?>` + "\n" + `<R xmlns="http://a/b/">`
	for body, want := range map[string]string{
		``: `null`,
		`<ResponseMetadata><RequestId>1</RequestId></ResponseMetadata>`:                `null`,
		`<AResult/><ResponseMetadata><RequestId>1</RequestId></ResponseMetadata>`:      `null`,
		`<AResult><Id>2</Id></AResult><ResponseMetadata><Id>1</Id></ResponseMetadata>`: `{"id":"2"}`,

		`<a/><b></b><set><item><x>1</x></item><item/></set>`: `{"a":"","b":"","set":{"items":[{"x":"1"},""]}}`,

		`<Names><member>a</member><member><B>b</B></member></Names>`: `{"names":["a",{"b":"b"}]}`,
		`<s><item><a><b>1</b></a><c>2</c></item><item><a><b>1</b></a><d>2</d></item><item><a><b>12</b></a></item></s>`: `{"s":{"items":[` +
			`{"a":{"b":"1"},"c":"2"},{"a":{"b":"1"},"d":"2"},{"a":{"b":"12"}}]}}`,
		`<s><item><a>1</a><B><member>2</member></B></item><item><a>1</a><member>2</member></item></s>`: `{"s":{"items":[` +
			`{"a":"1","b":["2"]},{"a":"1","member":"2"}]}}`,
		`<s><item><a>1</a><b>2</b><c>3</c></item><item><a>4</a><b>2</b><c>3</c><b>5</b></item></s>`: `{"s":{"items":[` +
			`{"a":"1","b":"2","c":"3"},{"a":"4","b":"2","c":"3","b":"5"}]}}`,
		`<keyMaterial>s</keyMaterial><a>1</a>`: `{"keyMaterial":"` +
			hidden + `","a":"1"}`,
		`<Secrets><member><a>s</a><b/></member></Secrets><userData/><a>1</a>`: `{"secrets":"` +
			hidden + `","userData":"` + hidden + `","a":"1"}`,
		`<urls><item>http://a/?b&amp;X-Amz-Signature=s</item></urls><clientToken>t</clientToken>`: `{"urls":{"items":["http://a/?b&X-Amz-Signature=` + hidden + `"]},"clientToken":"t"}`,
	} {
		if got, _ := recorded([]byte(head + body + "</R>")); got != want {
			t.Errorf("%s\n got %s\nwant %s", body, got, want)
		}
	}
	_, r := recorded([]byte(head + `<set><item><instanceId>i-0123456789abcdef0</instanceId></item></set></R>`))
	if len(r.Resources) != 1 || r.Resources[0].Type != "AWS::EC2::Instance" {
		t.Errorf("resources %v", r.Resources)
	}
}

func TestResponseDoesNotDependOnThePreviousResponse(t *testing.T) {
	var reused translator
	for _, name := range []string{"first", "other"} {
		r := new(audit.Record)
		got := (&cleaner{record: r}).response(&reused,
			[]byte("<R><"+name+"/><instanceId>i-0123456789abcdef0</instanceId></R>"))
		if want := `{"` + name + `":"","instanceId":"i-0123456789abcdef0"}`; string(got.(audit.Compact)) != want ||
			len(r.Resources) != 1 {
			t.Errorf("got %s and the resources %v, want %s and one", got, r.Resources, want)
		}
		reused.reset()
	}
}

// Text of a client cannot change the structure of a record.
func TestResponseKeepsText(t *testing.T) {
	for _, text := range []string{
		`"},"a":"\`, "</a><secret>", "&amp; &lt &#65;", "\t\r\n", "grün \u2028 \u0085", " / >",
	} {
		w := queryxml.NewWriter(nil)
		w.Open("R")
		w.Text("a", text)
		w.Close("R")
		line, _ := recorded(w.Bytes())
		var got map[string]string
		if err := json.Unmarshal([]byte(line), &got); err != nil || len(got) != 1 || strings.Contains(line, "\n") ||
			got["a"] != text {
			t.Errorf("%q became %s", text, line)
		}
	}
}

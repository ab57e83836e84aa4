package s3xml

import (
	"encoding/xml"
	"strings"
)

// maxMemberDepth is more than the depth of any document of S3.
const maxMemberDepth = 32

// Members returns the elements of a document by name, for the audit log. The value of an element is its text, or a map
// of its children, or a list if the element is repeated. Comments, attributes and text beside elements are omitted, so
// that padding cannot push an element out of a record. Only the type of a Grantee is kept, as "xsi:type", because it
// decides which child counts. For a malformed document, Members returns the elements before the error.
func Members(document []byte) map[string]any {
	members, _ := content(newDecoder(document), 0).(map[string]any)
	return members
}

// content returns the value of the element whose start tag d has just read.
func content(d *xml.Decoder, depth int) any {
	var text strings.Builder
	children := map[string]any{}
	for {
		token, err := d.RawToken()
		if _, end := token.(xml.EndElement); end || err != nil || depth > maxMemberDepth {
			break
		}
		switch t := token.(type) {
		case xml.CharData:
			text.Write(t)
		case xml.StartElement:
			value := content(d, depth+1)
			if grantee, ok := value.(map[string]any); ok && t.Name.Local == "Grantee" {
				for _, a := range typeAttributes(t) {
					grantee["xsi:type"] = a.Value
				}
			}
			switch earlier := children[t.Name.Local].(type) {
			case nil:
				children[t.Name.Local] = value
			case []any:
				children[t.Name.Local] = append(earlier, value)
			default:
				children[t.Name.Local] = []any{earlier, value}
			}
		}
	}
	if len(children) == 0 {
		return text.String()
	}
	return children
}

package records_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// The limit that the generated decoders have for arrays holds for byte strings too.
func TestInstanceWithTheLargestFieldsCanBeRead(t *testing.T) {
	const userData = 16 << 10
	for name, i := range map[string]*records.Instance{
		"plain user data":  {PlainUserData: make([]byte, userData)},
		"sealed user data": {SealedUserData: make([]byte, userData+1024)},
		"UEFI variables":   {Source: records.Source{Variables: make([]byte, records.MaxVariables)}},
	} {
		if err := records.Schema.Decode(records.Schema.Encode(i), new(records.Instance)); err != nil {
			t.Errorf("decoding an instance with the most %s returned %v", name, err)
		}
	}
}

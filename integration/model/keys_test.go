package model

import (
	"encoding/base64"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

func (operatorFeatures) MasterKey(a *actor) workload {
	rotate := func() { a.mustRun("admin", "master-key", "rotate") }
	return workload{operations: []func(){rotate}, pause: time.Minute}
}

// Tenants create and rotate KMS keys while the master key is rotated. Every ciphertext stays readable.
func (tenantFeatures) Keys(a *actor) workload {
	kms := func(action, body string, args ...any) tenant.Call {
		return tenant.JSON("kms", "TrentService."+action, body, args...)
	}
	var key string
	create := func() { key = a.must(kms("CreateKey", "{}")).Text("KeyId") }
	rotate := func() { a.try(kms("RotateKeyOnDemand", `{"KeyId":%q}`, key)) }
	encrypt := func() {
		plaintext := base64.StdEncoding.EncodeToString(a.randomBytes(12))
		ciphertext := a.must(kms("Encrypt", `{"KeyId":%q,"Plaintext":%q}`, key, plaintext)).Text("CiphertextBlob")
		a.establish(func(a *actor) {
			if got := a.must(kms("Decrypt", `{"CiphertextBlob":%q}`, ciphertext)).Text("Plaintext"); got != plaintext {
				a.violated(dataStays, "a ciphertext decrypts to %q, want %q", got, plaintext)
			}
		})
	}
	create()
	return workload{operations: []func(){create, rotate, encrypt, encrypt}, pause: 15 * time.Second}
}

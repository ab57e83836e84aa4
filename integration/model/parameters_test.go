package model

import "github.com/aureole-cloud/aureole/integration/tenant"

// A SecureString parameter is encrypted by a KMS key, which must survive every rotation of the master key.
func (tenantFeatures) Parameters(a *actor) workload {
	var parameter register
	write := func() {
		value := a.unique()
		parameter.write(value, func() reply {
			return a.try(tenant.JSON("ssm", "AmazonSSM.PutParameter",
				`{"Name":"secret","Type":"SecureString","Overwrite":true,"Value":%q}`, value))
		})
	}
	read := func() {
		get := tenant.JSON("ssm", "AmazonSSM.GetParameter", `{"Name":"secret","WithDecryption":true}`)
		a.require(dataStays, parameter.read("the parameter", func() string {
			return a.must(get, "ParameterNotFound").Text("Value")
		}))
	}
	return workload{operations: []func(){write, read}, verify: read}
}

package s3api

// Row is a row of the operation table, for tests in package s3api_test.
type Row struct {
	Name, Method, Sub, Header, Query         string
	OnBucket, OnObject, OnControl, OnAccount bool
	Built, Signed                            bool
}

// Rows returns the operation table.
func Rows() []Row {
	var rows []Row
	for _, op := range operations() {
		rows = append(rows, Row{Name: op.name, Method: op.method, Sub: op.sub, Header: op.header, Query: op.query,
			OnBucket: op.level == onBucket, OnObject: op.level == onObject, OnControl: op.level == onControl,
			OnAccount: op.level == onAccount, Built: op.handler != nil, Signed: op.auth == byRequest})
	}
	return rows
}

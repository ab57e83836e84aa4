package s3xml

// SelectObjectContentRequest is the body of SelectObjectContent.
type SelectObjectContentRequest struct {
	// Amazon's limit is 256 KiB. This one is higher, so that the caller can return Amazon's error.
	Expression      string `xml:"Expression" max:"524288"`
	ExpressionType  string `xml:"ExpressionType"`
	RequestProgress struct {
		Enabled bool `xml:"Enabled"`
	} `xml:"RequestProgress"`
	InputSerialization *struct {
		CompressionType string `xml:"CompressionType"`
		CSV             *struct {
			FileHeaderInfo             string `xml:"FileHeaderInfo"`
			Comments                   string `xml:"Comments"`
			QuoteEscapeCharacter       string `xml:"QuoteEscapeCharacter"`
			RecordDelimiter            string `xml:"RecordDelimiter"`
			FieldDelimiter             string `xml:"FieldDelimiter"`
			QuoteCharacter             string `xml:"QuoteCharacter"`
			AllowQuotedRecordDelimiter bool   `xml:"AllowQuotedRecordDelimiter"`
		} `xml:"CSV"`
		JSON *struct {
			Type string `xml:"Type"`
		} `xml:"JSON"`
		Parquet *struct{} `xml:"Parquet"`
	} `xml:"InputSerialization"`
	OutputSerialization *struct {
		CSV *struct {
			QuoteFields          string `xml:"QuoteFields"`
			QuoteEscapeCharacter string `xml:"QuoteEscapeCharacter"`
			RecordDelimiter      string `xml:"RecordDelimiter"`
			FieldDelimiter       string `xml:"FieldDelimiter"`
			QuoteCharacter       string `xml:"QuoteCharacter"`
		} `xml:"CSV"`
		JSON *struct {
			RecordDelimiter string `xml:"RecordDelimiter"`
		} `xml:"JSON"`
	} `xml:"OutputSerialization"`
	ScanRange *struct {
		Start *int64 `xml:"Start"`
		End   *int64 `xml:"End"`
	} `xml:"ScanRange"`
}

// Package s3select executes the SQL of S3 Select: SELECT statements over one CSV or JSON object.
//
//	SELECT s.name, CAST(s.age AS INT) + 1 AS next FROM S3Object s WHERE s.city LIKE 'B%' LIMIT 10
//	SELECT COUNT(*), AVG(r.size) FROM S3Object[*].items[*] r
//
// Parse parses a statement. A Runner reads records from a reader one at a time and appends the selected data to a
// buffer.
//
// Guarantees: for any statement and any data, memory is bounded by the limits below, and work by the limits in work.go.
// The caller is asked periodically whether to continue, even within a record. No input causes a panic. A failure is an
// *Error with S3's code for it. The package does no I/O except reading from the reader that it was given.
//
// CSV values are text. When text is combined with a number, it is treated as a number if it parses as one.
package s3select

import "fmt"

// Limits.
const (
	MaxStatement = 256 << 10 // bytes of a statement, as in Amazon S3
	MaxRecord    = 1 << 20   // bytes of a record of CSV or of a line of JSON, as in Amazon S3
	MaxDocument  = 16 << 20  // bytes of one JSON document
	maxDepth     = 64        // nesting of expressions and of JSON
	maxColumns   = 16 << 10  // fields of a record, items of a list
)

// Error is an error in a statement or in the data, with S3's error code.
type Error struct {
	Code    string
	Message string
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

func fail(code, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// The codes of this package.
const (
	codeLexer       = "LexerInvalidChar"
	codeToken       = "ParseUnexpectedToken"
	codeMissingFrom = "ParseSelectMissingFrom"
	codeUnsupported = "UnsupportedSqlStructure"
	codeFunction    = "UnsupportedFunction"
	codeArguments   = "EvaluatorInvalidArguments"
	codeCast        = "CastFailed"
	codeTooLong     = "ExpressionTooLong"
	codeCSV         = "CSVParsingError"
	codeJSON        = "JSONParsingError"
	codeRecordSize  = "OverMaxRecordSize"
	codeColumns     = "OverMaxColumn"
	codeTruncated   = "TruncatedInput"
	codeCompression = "InvalidCompressionFormat"
	codeOverflow    = "IntegerOverflow"
	codeTimestamp   = "EvaluatorTimestampFormatPatternTokenNotSupported"
	codeCost        = "ExternalEvalException"
	codeInvalidTime = "EvaluatorInvalidTimestampFormatPattern"
)

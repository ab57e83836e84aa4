package inventory

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
)

// format describes the data files of a report.
type format struct {
	extension, contentType string
	schema                 string // for the manifest
	open                   func(io.Writer) rowWriter
}

// rowWriter writes one data file from the results of fillRow.
type rowWriter interface {
	writeRow(values []any) error
	io.Closer
}

func formatOf(name string, columns []column) format {
	if name == "Parquet" {
		return parquetFormat(columns)
	}
	var names []string
	for _, c := range columns {
		names = append(names, c.field)
	}
	return format{".csv.gz", "application/gzip", strings.Join(names, ", "), func(w io.Writer) rowWriter {
		return &csvWriter{Writer: gzip.NewWriter(w)}
	}}
}

// csvWriter quotes every value, as Amazon does.
type csvWriter struct {
	*gzip.Writer
	line []byte
}

func (w *csvWriter) writeRow(values []any) error {
	line := w.line[:0]
	for i, value := range values {
		line = append(line, '"')
		switch v := value.(type) {
		case string:
			// This column is the object key, which CSV reports URL-encode.
			if i == keyColumns-1 {
				v = strings.ReplaceAll(url.QueryEscape(v), "%2F", "/")
			}
			line = append(line, strings.ReplaceAll(v, `"`, `""`)...)
		case time.Time:
			line = v.UTC().AppendFormat(line, "2006-01-02T15:04:05.000Z")
		case bool, int64:
			line = fmt.Append(line, v)
		}
		line = append(line, '"', ',')
	}
	line[len(line)-1], w.line = '\n', line
	_, err := w.Write(line)
	return err
}

// orderedGroup keeps the order of its fields, which parquet.Group would sort by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g orderedGroup) Fields() []parquet.Field { return g.fields }

func parquetFormat(columns []column) format {
	root, text := orderedGroup{Group: parquet.Group{}}, "message s3.inventory {"
	for i, c := range columns {
		node, declaration := parquet.String(), "binary %s (STRING);"
		// The value for an empty entry reveals the column's type.
		switch c.value(new(entry)).(type) {
		case bool:
			node, declaration = parquet.Leaf(parquet.BooleanType), "boolean %s;"
		case int64:
			node, declaration = parquet.Leaf(parquet.Int64Type), "int64 %s;"
		case time.Time:
			node, declaration = parquet.Timestamp(parquet.Millisecond), "int64 %s (TIMESTAMP(MILLIS,true));"
		}
		node, repetition := parquet.Encoded(node, &parquet.Plain), "  required " // every reader supports plain encoding
		if i >= keyColumns {
			node, repetition = parquet.Optional(node), "  optional "
		}
		text += repetition + fmt.Sprintf(declaration, c.parquet)
		root.Group[c.parquet] = node
		root.fields = append(root.fields, parquet.Group{c.parquet: node}.Fields()...)
	}
	return format{".parquet", "application/octet-stream", text + "}", func(w io.Writer) rowWriter {
		schema := parquet.NewSchema("s3.inventory", root)
		return &parquetWriter{Writer: parquet.NewWriter(w, schema, parquet.Compression(&parquet.Snappy))}
	}}
}

type parquetWriter struct {
	*parquet.Writer
	row parquet.Row
}

func (w *parquetWriter) writeRow(values []any) error {
	w.row = w.row[:0]
	for i, v := range values {
		if t, ok := v.(time.Time); ok {
			v = t.UnixMilli()
		}
		// Parquet's definition level is 1 for an optional column that has a value. The bucket and key columns are
		// required.
		definition := 0
		if i >= keyColumns && v != nil {
			definition = 1
		}
		w.row = append(w.row, parquet.ValueOf(v).Level(0, definition, i))
	}
	_, err := w.WriteRows([]parquet.Row{w.row})
	return err
}

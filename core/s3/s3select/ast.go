package s3select

// Statement is a parsed SELECT.
type Statement struct {
	star    bool // SELECT *
	columns []column
	from    []step // path into each document, after S3Object
	alias   string // alias of the record; "" when there is none
	where   expr   // nil for all
	limit   int64  // -1 for none
	sums    []*aggregate
}

// column is one item of the select list.
type column struct {
	value expr
	name  string // in the output; "" means a name derived from the position
}

// step is one step of a path, from a value to a value inside it.
type step struct {
	name     string
	quoted   bool // the name is case-sensitive
	index    int
	isIndex  bool
	wildcard bool // [*] or .*: all items
}

// expr is an expression. eval never changes it, except for the state of aggregates.
type expr interface {
	eval(*env) (value, error)
}

type literal struct{ v value }

// path is a column or a field of the record.
type path struct{ steps []step }

type unary struct {
	op string // -, NOT
	x  expr
}

type binary struct {
	op   string
	l, r expr
}

// is represents IS [NOT] NULL, MISSING, TRUE or FALSE.
type is struct {
	x    expr
	what string
	not  bool
}

type between struct {
	x, low, high expr
	not          bool
}

type in struct {
	x    expr
	list []expr
	not  bool
}

type like struct {
	x, pattern, escape expr // escape may be nil
	not                bool
}

// cases is CASE [x] WHEN … THEN … ELSE … END.
type cases struct {
	x     expr // nil for a searched CASE, whose WHEN clauses are conditions
	whens []when
	other expr // nil is NULL
}

type when struct{ cond, then expr }

type cast struct {
	x  expr
	to string
}

type call struct {
	name string
	args []expr
	part string // date part, such as YEAR, for date functions
	f    function
}

package ledger

//go:generate go run github.com/tinylib/msgp@v1.6.5 -file records.go -o zz_generated_records.go -io=false -tests=false -unexported

//msgp:limit arrays:1048576 maps:4096
//msgp:tuple line outage

// Head describes how far the ledger has come.
type Head struct {
	Began    int64 `msg:"b"`
	Through  int64 `msg:"t"` // all usage before this time is in the ledger
	Closed   int64 `msg:"c"` // the beginning of the first open month
	Folded   int64 `msg:"f"` // earlier days have no hours
	Expired  int64 `msg:"e"` // earlier months are deleted
	Surveyed int64 `msg:"s"` // when the daily work was last completed

	// The records that the last commit has taken, which may still be in the inbox of a shard.
	TakenFrom uint16   `msg:"x,omitempty"`
	Taken     [][]byte `msg:"k,omitempty"`
}

// state is a resource's current usage levels.
type state struct {
	Since  int64            `msg:"s"` // the usage before this time is on sheets
	Levels map[string]int64 `msg:"l,omitempty"`
	Host   string           `msg:"h,omitempty"`
	Rows   int              `msg:"r,omitempty"` // number of rows that have a reading for the resource
	// Tags hold from the day Tagged on, and FormerTags before that day.
	Tags       string `msg:"t,omitempty"`
	Tagged     int64  `msg:"d,omitempty"`
	FormerTags string `msg:"f,omitempty"`
}

// sheet holds the lines of a resource that begin on one day.
type sheet struct {
	Tags  string            `msg:"t,omitempty"` // at the end of the day; they hold until the resource's next sheet
	Lines map[string][]line `msg:"l"`           // keyed by usage type
}

// line is a constant hourly amount over a range of hours. It lies within a day, or spans whole days of one month. Lines
// add up.
type line struct {
	First  int64 // hour of the day
	Hours  int64
	Amount int64 // a count, or a level times seconds
}

type outages []outage

type outage struct{ From, To int64 }

type recordIDs []uint64

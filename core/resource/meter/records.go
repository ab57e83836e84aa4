package meter

//go:generate go run github.com/tinylib/msgp@v1.6.5 -file records.go -o zz_generated_records.go -io=false -tests=false -unexported

//msgp:limit arrays:65536 maps:4096
//msgp:tuple Resource Level Amount Change

// Resource identifies the resource that usage is attributed to.
type Resource struct {
	Account string
	Service string // as in ARNs
	// ID is the resource ID for EC2, and otherwise the part of the ARN after the account. It is empty for usage of the
	// account as a whole.
	ID string
}

// Level is how much of a usage type a resource holds: one running instance, or a number of bytes.
type Level struct {
	Type string
	N    int64
}

// Reading is the usage derived from one control shard row. The zero value means no usage.
type Reading struct {
	Resource Resource `msg:"r"`
	Levels   []Level  `msg:"l,omitempty"`
	Tags     string   `msg:"t,omitempty"` // from EncodeTags; empty if the resource has its tags in another row
	// Host is the host that the resource runs on. No level counts while that host is lost. A reading with a Host and
	// without a Resource indicates that the host is lost.
	Host string `msg:"h,omitempty"`
}

// Change is the new reading of a row.
type Change struct {
	Row     []byte
	Reading []byte // from Reading.Encode; empty for a row that was deleted
}

// Amount is the change of a level, or a count.
type Amount struct {
	Resource Resource
	Type     string
	N        int64
	At       int64 // Unix seconds
}

// Record is a usage report that waits in the ledger's inbox. It has at most MaxEntries changes, deltas or counts.
type Record struct {
	At      int64    `msg:"t"` // Unix seconds
	Changes []Change `msg:"c,omitempty" json:"-"`
	Deltas  []Amount `msg:"d,omitempty" json:"-"`
	Counts  []Amount `msg:"n,omitempty"`
	// Counts may be delivered twice. Sender and ID identify them.
	Sender string `msg:"s,omitempty" json:"-"`
	ID     uint64 `msg:"i,omitempty"`
}

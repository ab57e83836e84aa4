package records

//go:generate go run github.com/tinylib/msgp@v1.6.5 -file records_disks.go -o zz_generated_records_disks.go -io=false -tests=false -unexported
//msgp:limit arrays:4096 maps:64

// The records of volumes and snapshots, encoded like those in records.go. Times are unix milliseconds.

// Volume is a disk with a row of its own. The Disks of its instance say under which device name it is attached.
type Volume struct {
	ID         string    `msg:"id"`
	Account    string    `msg:"ac"`
	Zone       string    `msg:"az"`
	Host       string    `msg:"ho"` // the host that has its files
	SizeGiB    int       `msg:"s"`
	Type       string    `msg:"t"`
	IOPS       int       `msg:"io,omitempty"`
	Throughput int       `msg:"th,omitempty"` // MiB/s
	LimitIOPS  bool      `msg:"li,omitempty"` // IOPS was requested explicitly, so the hypervisor enforces it
	LimitBytes bool      `msg:"lb,omitempty"` // the same for Throughput
	AutoIO     bool      `msg:"ai,omitempty"` // AutoEnableIO
	Created    int64     `msg:"cr"`
	Key        SealedKey `msg:"ky"`
	Instance   string    `msg:"in,omitempty"` // the instance that it is attached to; empty if it is available

	MultiAttach    bool     `msg:"ma,omitempty"` // it is one raw file, which several VMs can write
	OtherInstances []string `msg:"ot,omitempty"` // the further instances that it is attached to

	// Pool names the CephPool that has the volume's data. Host then has no files, but is the only host that may write.
	Pool      string `msg:"pl,omitempty"`
	Takeovers uint32 `msg:"tk,omitempty"` // counts the calls of TakeOver

	// The embedded structs are flattened into the volume's MessagePack map.
	Mirror `msg:",flatten"`
	Origin `msg:",flatten"`
	Fill   `msg:",flatten"`

	// The host's pending and completed work. State summarizes these fields.
	Creating bool `msg:"cg,omitempty"`
	// The volume has had files, and must not start empty if they are missing.
	HasFiles     bool         `msg:"md,omitempty"`
	Error        string       `msg:"er,omitempty"` // why the volume cannot be used
	Deleting     bool         `msg:"dl,omitempty"`
	Recycled     bool         `msg:"rc,omitempty"` // the volume is in the Recycle Bin
	Modification Modification `msg:"mo"`

	Layers `msg:",flatten"`

	// Copy numbers the copy of the data that a change of backend has made. It is 0 for the volume's original data.
	Copy   uint32        `msg:"cp,omitempty"`
	Change BackendChange `msg:"bc,omitzero"`
}

// BackendChange is the state of a volume's move to another backend. core/host/agent/volume/backend_change.go explains
// the protocol.
type BackendChange struct {
	To      string `msg:"t,omitempty"` // the backend that the volume has yet to reach
	Percent int    `msg:"g,omitempty"`

	// Attempt is the number of the copy that the volume may switch to, or 0.
	Attempt uint32 `msg:"a,omitempty"`
	// Spare indicates that the host may have files that the volume does not use: the target of an attempt, or the
	// source after the switch.
	Spare bool `msg:"s,omitempty"`
}

// IsZero reports whether the volume neither moves nor has spare data.
func (c BackendChange) IsZero() bool { return c == BackendChange{} }

// VolumeTypes is the operator's choice of backends.
type VolumeTypes struct {
	Backends map[string]string `msg:"b"` // keyed by volume type or OtherTypes
}

//msgp:ignore Mirror Origin Fill Layers

// Mirror describes the second host of a volume, which has either a permanent mirror or the files for a move. See
// [MirrorState].
type Mirror struct {
	Mirrored       bool   `msg:"mi,omitempty"` // the volume is to have a mirror at all times
	MirrorHost     string `msg:"se,omitempty"`
	InSync         bool   `msg:"sy,omitempty"` // the mirror has all that was written
	Moving         bool   `msg:"mv,omitempty"` // the volume moves to MirrorHost, without an instance
	PlacementEpoch uint32 `msg:"tu,omitempty"` // counts the changes of Host and MirrorHost
	RebuildEpoch   uint32 `msg:"rb,omitempty"` // the PlacementEpoch at which the mirror's content was last given up
	StaleMarks     uint32 `msg:"sm,omitempty"` // counts how often the mirror was recorded as stale

	Scrubbed        int64  `msg:"sct,omitempty"` // when the copies were last compared in full, in Unix milliseconds
	ScrubsRequested uint32 `msg:"scr,omitempty"` // counts the operator's requests
	ScrubsDone      uint32 `msg:"scd,omitempty"` // ScrubsRequested when the last complete scrub began

	// Diverged indicates that the copies differ where nothing was written. Both are kept until the operator chooses
	// one.
	Diverged bool `msg:"dv,omitempty"`
	// FailedOver indicates that the copy on MirrorHost has failed while it was the primary, and is not rebuilt yet.
	FailedOver bool `msg:"fo,omitempty"`
}

// Origin is the content that a volume began with: Base, From, or zeros. Only a change of backend
// changes it, by making the volume independent of Base and From.
type Origin struct {
	Image        string  `msg:"im,omitempty"`
	Snapshot     string  `msg:"sn,omitempty"`
	Base         Blob    `msg:"ba"` // the disk of an imported image, which is the volume's backing file
	From         Content `msg:"fr"`
	Overlay      bool    `msg:"ov,omitempty"` // From is not copied: the host's shared file of From is the backing file
	FastRestored bool    `msg:"fa,omitempty"` // the reason for Overlay is fast snapshot restore
}

// Fill is the progress of copying the blocks of From into a volume that can be used already. Meanwhile the volume reads
// the missing blocks from the chunk store. See [FillState].
type Fill struct {
	Filling       bool   `msg:"fi,omitempty"`
	FillRate      int    `msg:"ra,omitempty"` // MiB/s; 0 means as fast as possible
	FilledPercent int    `msg:"fd,omitempty"`
	FillError     string `msg:"sa,omitempty"` // why a block cannot be read
}

// Layers describes a volume's stack of copy-on-write files, which are numbered from the oldest to the newest, and the
// snapshots that need them. See [LayerState].
type Layers struct {
	Layer            uint32   `msg:"ly,omitempty"` // the highest number that was given out
	Top              uint32   `msg:"tp,omitempty"` // the newest layer that the host has reported
	Bottom           uint32   `msg:"bo,omitempty"` // the lowest layer
	PendingSnapshots []Freeze `msg:"pe,omitempty"` // the snapshots to upload, oldest first; all but the last are frozen
	LastSnapshot     Freeze   `msg:"la"`           // the last snapshot that was uploaded
	Unmerged         bool     `msg:"um,omitempty"` // there are layers that no snapshot needs
}

// Freeze marks a snapshot's point in time. Writes after it go to Layer, so the snapshot consists of the layers below.
type Freeze struct {
	Snapshot string   `msg:"s,omitempty"`
	Layer    uint32   `msg:"l,omitempty"`
	Group    []string `msg:"g,omitempty"` // the volumes to freeze at the same instant; nil once that has happened
	WhenOff  bool     `msg:"o,omitempty"` // it waits until the guest has shut down
	Quiesce  bool     `msg:"q,omitempty"` // the guest agent is asked to freeze the file systems
}

// Modification is the last ModifyVolume, with the values from before it.
type Modification struct {
	Number     uint32 `msg:"n,omitempty"` // 0 if there was none
	Started    int64  `msg:"st,omitempty"`
	Ended      int64  `msg:"en,omitempty"`
	SizeGiB    int    `msg:"s,omitempty"`
	Type       string `msg:"t,omitempty"`
	IOPS       int    `msg:"io,omitempty"`
	Throughput int    `msg:"th,omitempty"`
	LimitIOPS  bool   `msg:"li,omitempty"`
	LimitBytes bool   `msg:"lb,omitempty"`
	Error      string `msg:"er,omitempty"` // why the volume could not move to its new backend
}

// SealedKey is the data key of a volume or a snapshot, sealed by KMS. It is empty if there is no encryption.
type SealedKey struct {
	ID     string `msg:"i,omitempty"` // ID of the key that sealed it
	ARN    string `msg:"a,omitempty"`
	For    string `msg:"f,omitempty"` // the volume or snapshot that it was made for
	Sealed []byte `msg:"s,omitempty"`
}

// Content holds the information needed to read a snapshot from the chunk store, even after its row is gone.
type Content struct {
	Snapshot string    `msg:"m,omitempty"`
	Account  string    `msg:"a,omitempty"`
	SizeGiB  int       `msg:"s,omitempty"`
	Key      SealedKey `msg:"k"`
}

// Snapshot is the content of a volume at one instant. Its blocks are in the chunk store, in the map with the same ID.
type Snapshot struct {
	ID          string    `msg:"id"`
	Account     string    `msg:"ac"`
	Volume      string    `msg:"vo,omitempty"`
	Image       string    `msg:"im,omitempty"` // the image that it was made for
	Description string    `msg:"de,omitempty"`
	SizeGiB     int       `msg:"s"`
	Bytes       int64     `msg:"by,omitempty"` // size of the non-zero blocks; an upper bound while pending
	Key         SealedKey `msg:"ky"`
	State       string    `msg:"st"`
	Message     string    `msg:"ms,omitempty"` // why it failed
	Progress    int       `msg:"pr,omitempty"` // percent
	Started     int64     `msg:"cr"`
	Completed   int64     `msg:"co,omitempty"`
	Public      bool      `msg:"pu,omitempty"`
	Shared      []string  `msg:"sh,omitempty"` // accounts that may make volumes of it
	Recycled    bool      `msg:"rc,omitempty"` // it is in the Recycle Bin
	Lock        Lock      `msg:"lk"`
	Tier        Tier      `msg:"ti"`

	// Where a pending copy gets its content. A completed snapshot has a Disk only if it stands for an imported image.
	From Content `msg:"fr"`
	Disk Blob    `msg:"dk"`

	Ancestor string        `msg:"an,omitempty"` // the Lineage of its source or its parent
	Remote   *RemoteSource `msg:"rm,omitempty"` // set for a copy from the paired region

	// Set for snapshots written through the EBS direct APIs (StartSnapshot).
	Parent  string `msg:"pa,omitempty"`
	Timeout int    `msg:"to,omitempty"` // minutes without a block after which it fails
	Written int64  `msg:"wr,omitempty"` // time of the last block, to the minute; 0 until blocks are accepted
}

// RemoteSource describes the source of a snapshot copy from the paired region.
type RemoteSource struct {
	Region   string `msg:"r"`
	Claim    string `msg:"c,omitempty"` // a snapshot.Claim in JSON, while the copy is pending
	Disk     Blob   `msg:"d"`           // the size and the hash of the source, if that is the disk of an imported image
	LockDays int    `msg:"l,omitempty"` // days for which the copy is locked once it completes
}

// FastRestore asks the host of a zone to cache a snapshot, as the backing file of new volumes.
type FastRestore struct {
	From        Content `msg:"fr"`
	Zone        string  `msg:"az"`
	Host        string  `msg:"ho"`
	RequestedAt int64   `msg:"cr"`
	Enabled     int64   `msg:"en,omitempty"` // when the host finished caching the snapshot
}

// Lock keeps a snapshot from being deleted.
type Lock struct {
	Mode    string `msg:"m,omitempty"` // governance or compliance; empty if there is no lock
	Created int64  `msg:"c,omitempty"`
	Start   int64  `msg:"s,omitempty"`
	Expires int64  `msg:"e,omitempty"`
	Days    int    `msg:"d,omitempty"`
	CoolOff int    `msg:"o,omitempty"` // hours from Start in which a compliance lock can still be changed
}

// Tier indicates whether a snapshot is archived.
type Tier struct {
	Archived int64 `msg:"a,omitempty"` // when it was archived
	Restored int64 `msg:"r,omitempty"` // when a temporary restore expires
	Changed  int64 `msg:"c,omitempty"`
}

// Mapping is a block device mapping of an image.
type Mapping struct {
	Device     string `msg:"d"`
	Virtual    string `msg:"v,omitempty"`
	Snapshot   string `msg:"n,omitempty"`
	SizeGiB    int    `msg:"s,omitempty"`
	Type       string `msg:"t,omitempty"`
	IOPS       int    `msg:"i,omitempty"` // 0 means the volume type's default
	Throughput int    `msg:"h,omitempty"`
	Delete     bool   `msg:"x,omitempty"`
	Encrypted  bool   `msg:"e,omitempty"`
}

// Settings are an account's choices for all its instances, volumes, snapshots and images.
type Settings struct {
	Encrypt        bool   `msg:"e,omitempty"` // new volumes and copies are encrypted
	Key            string `msg:"k,omitempty"` // ARN of the key for that; empty means DefaultKey
	BlockSnapshots string `msg:"s,omitempty"` // block-all-sharing, block-new-sharing, or empty
	BlockImages    bool   `msg:"i,omitempty"` // images cannot be made public
	Mirror         bool   `msg:"m,omitempty"` // new volumes are mirrored

	Metadata MetadataDefaults `msg:"md,omitzero"`
}

// MetadataDefaults are the metadata options for launches that name none. Empty fields mean no preference.
type MetadataDefaults struct {
	Tokens   string `msg:"t,omitempty"`
	HopLimit int    `msg:"h,omitempty"`
	Endpoint string `msg:"e,omitempty"`
	Tags     string `msg:"g,omitempty"`
	Enforced string `msg:"f,omitempty"` // "enabled" if all instances must require IMDSv2
}

// IsZero reports whether the account has no preference at all.
func (d MetadataDefaults) IsZero() bool { return d == MetadataDefaults{} }

// Rule is a retention rule of the Recycle Bin.
type Rule struct {
	ID          string `msg:"id"`
	Kind        string `msg:"ki"` // ID prefix of the resource type that the rule applies to
	Description string `msg:"de,omitempty"`
	Days        int    `msg:"dy"`
	// If Include is not empty, a resource must have one of its tags. An empty tag value matches any value.
	Include    []Tag `msg:"in,omitempty"`
	Exclude    []Tag `msg:"ex,omitempty"`
	Tags       []Tag `msg:"ta,omitempty"` // tags of the rule itself
	UnlockDays int   `msg:"ud,omitempty"` // 0 if it was never locked
	Unlocks    int64 `msg:"un,omitempty"` // when its lock ends, once that was asked for
}

// Tag is a tag in a record.
type Tag struct {
	Key   string `msg:"k"`
	Value string `msg:"v,omitempty"`
}

// Recycled records when a volume, snapshot or image entered the Recycle Bin, and when it expires.
type Recycled struct {
	ID      string `msg:"id"`
	Account string `msg:"ac"`
	Entered int64  `msg:"en"`
	Exits   int64  `msg:"ex"`
}

// Export is a task of ExportImage or CreateStoreImageTask. It has the states of an import.
type Export struct {
	ID          string `msg:"id"` // for CreateStoreImageTask, the image's ID
	Account     string `msg:"ac"`
	Image       string `msg:"im"`
	Description string `msg:"de,omitempty"`
	Format      string `msg:"fm,omitempty"` // raw, vmdk or vhd; empty for CreateStoreImageTask
	Bucket      string `msg:"bu"`
	Prefix      string `msg:"px,omitempty"`
	ObjectTags  []Tag  `msg:"ot,omitempty"`
	Principal   string `msg:"pc"` // as in Import
	Status      string `msg:"st"`
	Message     string `msg:"ms,omitempty"`
	Progress    int    `msg:"pr,omitempty"`
	Created     int64  `msg:"cr"`

	// Set for a BundleInstance task, whose Image is temporary.
	Instance string `msg:"in,omitempty"`
	Updated  int64  `msg:"up,omitempty"` // unix milliseconds
}

package rows

import "github.com/aureole-cloud/aureole/storage/kv"

// SharedBody identifies reference-counted object data that a version shares with its copies. It is the key prefix of
// two rows: the blob list and the reference count. Like the blobs' back references, it names the object key and the
// upload or write that the blobs were written for.
//
// A holder of the object data is a version, or the garbage collection entry of a deleted version. So the blobs outlast
// the grace period and the readers of every version, and deleting a version need not read or change these rows.
type SharedBody string

// NewSharedBody returns the name of shared object data. id is the upload, or else the version that was written.
func NewSharedBody(b BucketID, key string, id VersionID) SharedBody {
	return SharedBody(KeyWithID(FamShared, b, key, id))
}

// The last bytes of the row keys.
const (
	SharedBlobs   = 'b'
	sharedHolders = 'h'
)

// BlobsKey returns the key of the row with the references of all blobs of the object data.
func (s SharedBody) BlobsKey() []byte { return append([]byte(s), SharedBlobs) }

// HoldersKey returns the key of a counter with the negated reference count of shared object data. The number is negated
// because the metadata store has only a condition for an upper limit. Once the counter is 0, the data can never be
// referenced again.
func (s SharedBody) HoldersKey() []byte { return append([]byte(s), sharedHolders) }

// DecodeHolders returns the number of holders, given the value of the row HoldersKey.
func DecodeHolders(value []byte) (int64, error) {
	n, err := kv.DecodeCounter(value)
	return -n, err
}

// AddHolder increments the shared data's reference count in b.
func (s SharedBody) AddHolder(b *kv.Batch) { b.Add(s.HoldersKey(), -1) }

// ReleaseHolder decrements the shared data's reference count in b.
func (s SharedBody) ReleaseHolder(b *kv.Batch) { b.Add(s.HoldersKey(), 1) }

// IfHoldersBefore adds the condition that the object data has exactly n holders before b is applied.
func (s SharedBody) IfHoldersBefore(b *kv.Batch, n int64) {
	b.IfValue(s.HoldersKey(), kv.EncodeCounter(-n))
}

// IfHoldersRemain adds the condition that the object data has at least n holders after b is applied.
func (s SharedBody) IfHoldersRemain(b *kv.Batch, n int64) { b.IfCounterAtMost(s.HoldersKey(), -n) }

func (r *Decoder) sharedBody() SharedBody {
	s := SharedBody(r.Bytes(r.Count(1)))
	if s == "" || s[0] != FamShared {
		r.Fail("odd shared body")
	}
	return s
}

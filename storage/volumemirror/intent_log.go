package volumemirror

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
)

// regionBlocks is the number of blocks that one log entry covers, so that sequential writes rarely wait for the log.
const regionBlocks = 64

// intentLog is a write-intent log: it knows where the two copies may differ without either being corrupt.
//
// Its file has a checkpoint, at which both copies were durable, and then one line for each region that was changed
// since. A line is durable before either copy changes. Memory alone would not do: after a crash, an interrupted write
// would look like corruption.
//
// A nil log knows nothing, so every block may differ.
type intentLog struct {
	path string
	checkpoint
	dirty map[region]uint64 // one bit for each block; all bits if the region was read from the file
}

type checkpoint struct {
	Epoch uint32
	Sizes map[string]int64
}

type region struct {
	File  string
	Index int64 // region number within the file, or wholeFile
}

const wholeFile = -1

// readIntentLog reads the log at path. It returns nil if there is no log for the epoch.
func readIntentLog(path string, epoch uint32) (*intentLog, error) {
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l := &intentLog{path: path, dirty: map[region]uint64{}}
	first, rest, _ := bytes.Cut(data, []byte("\n"))
	if json.Unmarshal(first, &l.checkpoint) != nil || l.Epoch != epoch {
		return nil, nil
	}
	for line := range bytes.Lines(rest) {
		var r region
		if json.Unmarshal(line, &r) == nil { // a torn line can be skipped, because its change was never made
			l.dirty[r] = math.MaxUint64
		}
	}
	return l, nil
}

// reset starts the log again at a checkpoint. After an error the file may have the previous log, which is still valid.
func (l *intentLog) reset(c checkpoint) error {
	l.checkpoint, l.dirty = c, map[region]uint64{}
	data, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return put(l.path, data)
}

// record durably notes the blocks that a request is about to change.
func (l *intentLog) record(r request) error {
	if l == nil || r.op == opFlush {
		return nil
	}
	changed := map[region]uint64{}
	if r.op == opWrite || r.op == opZero {
		// opWrite has only data, and opZero only a length.
		end := r.offset + r.length + int64(len(r.data))
		for block := r.offset / blockSize; block*blockSize < end; block++ {
			changed[region{r.name, block / regionBlocks}] |= 1 << (block % regionBlocks)
		}
	} else {
		changed[region{r.name, wholeFile}] = math.MaxUint64
	}
	var lines []byte
	for at := range changed {
		if l.dirty[at] != 0 {
			continue
		}
		line, err := json.Marshal(at)
		if err != nil {
			return err
		}
		lines = append(append(lines, '\n'), line...) // the newline comes first, to end a torn line
	}
	if err := l.append(lines); err != nil {
		return err
	}
	for at, blocks := range changed {
		l.dirty[at] |= blocks
	}
	return nil
}

func (l *intentLog) append(lines []byte) error {
	if len(lines) == 0 {
		return nil
	}
	return withFile(l.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, func(file *os.File) error {
		if _, err := file.Write(lines); err != nil {
			return err
		}
		return flushData(file)
	})
}

// replaced reports whether a file may have been created or removed since the checkpoint.
func (l *intentLog) replaced(name string) bool {
	return l == nil || l.dirty[region{name, wholeFile}] != 0
}

// written reports whether the block at an offset may have been changed since the checkpoint.
func (l *intentLog) written(name string, offset int64) bool {
	block := offset / blockSize
	return l.replaced(name) || l.dirty[region{name, block / regionBlocks}]&(1<<(block%regionBlocks)) != 0
}

// truncated reports whether a copy of a file is shorter than at the checkpoint. No change shortens a file, so that
// copy is corrupt.
func (l *intentLog) truncated(name string, size int64) bool {
	return !l.replaced(name) && size < l.Sizes[name]
}

// checkSizes returns ErrTruncated if one of the local files is truncated or missing.
func (l *intentLog) checkSizes(sizes map[string]int64) error {
	if l == nil {
		return nil
	}
	for name, want := range l.Sizes {
		if l.truncated(name, sizes[name]) {
			return fmt.Errorf("%w: %s has %d of %d bytes", ErrTruncated, name, sizes[name], want)
		}
	}
	return nil
}

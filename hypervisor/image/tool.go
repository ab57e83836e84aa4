package image

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/confine"
)

// toolMemory is the memory limit of QEMU's tools, because a malicious image can make them allocate any amount.
const toolMemory = 2 << 30

// tool is one confined run of qemu-img or qemu-nbd; only serveRBD starts a program in another way. The tool can open a
// file only by a name that the methods of its command have returned.
type tool struct {
	command confine.Command
	key     hypervisor.Key
}

// newTool prepares a confined tool run. A non-empty key is passed on standard input, as the QEMU secret object "key".
func newTool(key hypervisor.Key) *tool {
	return &tool{key: key, command: confine.Command{
		MemoryLimit: toolMemory,
		Env:         []string{"LC_ALL=C", "MALLOC_ARENA_MAX=2"}, // each arena takes 64 MiB of the limit
		Stdin:       strings.NewReader(string(key)),
	}}
}

// run runs the tool. The first argument must not take a value: it is a subcommand, or an option with "=".
func (t *tool) run(ctx context.Context, program string, args ...string) error {
	if t.key != "" {
		args = slices.Insert(args, 1, "--object", "secret,id=key,file=/dev/stdin")
	}
	err := t.command.Run(ctx, program, args...)
	if err != nil && strings.Contains(err.Error(), "No space left on device") {
		return fmt.Errorf("%w: %w", syscall.ENOSPC, err)
	}
	return err
}

func (t *tool) qemuImg(ctx context.Context, args ...string) error {
	return t.run(ctx, "qemu-img", args...)
}

// node is a node of QEMU's block graph.
type node map[string]any

// name returns the file name by which a tool opens the graph.
func (n node) name() string {
	text, _ := json.Marshal(n) // maps of strings always encode
	return "json:" + string(text)
}

func fileNode(name string) node { return node{"driver": "file", "filename": name} }

// standalone lets the tool read an image, and returns a json: pseudo-filename for it. The name gives the format, so
// that the tool does not guess it, and rules out a backing file, whatever the header says.
func (t *tool) standalone(path string, format Format) string {
	n := node{"driver": format, "file": fileNode(t.command.Input(path)), "backing": nil}
	if format == VHD {
		// The size that is derived from the disk geometry is rounded down, so the disk would lose its end.
		n["force_size_calc"] = "current_size"
	}
	return n.name()
}

// disk lets the tool read all layers of a disk and write the given files, and returns a json: pseudo-filename for the
// disk. The name gives every file and its format, so the names of backing files in headers are ignored. Only the
// written files are opened through the NBD server at d.Through, because the tools refuse an export below a header that
// names a backing file.
func (t *tool) disk(d *hypervisor.Disk, written ...string) string {
	export := func(socket, name string) node {
		fd := strconv.Itoa(t.command.Connection(socket))
		return node{"driver": "nbd", "export": name, "server": node{"type": "fd", "str": fd}}
	}
	// Build the backing chain from the bottom up.
	var top node
	if b := d.Backing; b != nil && b.Export != "" {
		top = node{"driver": b.Format, "file": export(b.Path, b.Export), "backing": nil}
	} else if b != nil {
		top = node{"driver": b.Format, "file": fileNode(t.command.Input(b.Path)), "backing": nil}
	}
	for _, path := range slices.Backward(append([]string{d.Path}, d.Layers...)) {
		if d.Format != hypervisor.QCOW2 {
			top = nil
		}
		top = node{"driver": d.Format, "backing": top}
		switch {
		case !slices.Contains(written, path):
			top["file"] = fileNode(t.command.Input(path))
		case d.Through != "":
			top["file"] = export(d.Through, path)
		default:
			top["file"] = fileNode(t.command.Output(path))
		}
		if d.Key != "" && d.Format == hypervisor.Raw {
			top["driver"], top["key-secret"] = "luks", "key"
		} else if d.Key != "" {
			top["encrypt"] = node{"format": "luks", "key-secret": "key"}
		}
	}
	return top.name()
}

// readOnlyDisk is like disk for a tool that writes nothing.
func (t *tool) readOnlyDisk(d *hypervisor.Disk) string {
	if d.Through != "" { // the top layer is read through its export, as it is written
		return t.disk(d, d.Path)
	}
	return t.disk(d)
}

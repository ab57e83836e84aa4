package image_test

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// FuzzRead checks that the header parsers stay within their bounds, and that every accepted image has a size within the
// limit.
func FuzzRead(f *testing.F) {
	qcow2 := make([]byte, 128)
	copy(qcow2, "QFI\xfb")
	binary.BigEndian.PutUint32(qcow2[4:], 3)
	binary.BigEndian.PutUint32(qcow2[20:], 16)
	binary.BigEndian.PutUint64(qcow2[24:], 1<<20)
	f.Add(qcow2)
	vmdk := make([]byte, 2048)
	copy(vmdk, "KDMV\x01")
	vmdk[12], vmdk[28], vmdk[36] = 64, 1, 1
	copy(vmdk[512:], "# Disk DescriptorFile\ncreateType=\"monolithicSparse\"\nRW 64 SPARSE \"x\"\n")
	f.Add(vmdk)
	vhd := make([]byte, 1024)
	copy(vhd[512:], "conectix")
	vhd[512+55], vhd[512+63] = 1, 2
	f.Add(vhd)
	vhdx := make([]byte, 200<<10)
	copy(vhdx, "vhdxfile")
	copy(vhdx[192<<10:], "regi")
	f.Add(vhdx)
	f.Fuzz(func(t *testing.T, body []byte) {
		info, err := image.Read(bytes.NewReader(body), int64(len(body)))
		if err == nil && (info.VirtualSize <= 0 || info.VirtualSize > image.MaxVirtualSize || info.Format == "") {
			t.Errorf("Read accepted %+v, want a format and a size within the limit", info)
		}
	})
}

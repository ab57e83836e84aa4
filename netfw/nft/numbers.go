//go:build linux

package nft

import (
	"encoding/binary"
	"hash/fnv"
)

// numbers assigns numbers to groups and subnets, for maps and marks. After a restart they are read from the kernel:
// the elements that lead from a number to a group's chain have the group's id as their comment.
type numbers struct {
	byID map[string]string
	ids  map[string]string // number -> id
}

func newNumbers() numbers { return numbers{map[string]string{}, map[string]string{}} }

func (n numbers) set(id, number string) {
	n.byID[id], n.ids[number] = number, id
}

// of returns the number of a group. If the group has none, it assigns the hash of the id, or the next free number after
// it.
func (n numbers) of(id string) string {
	if number, ok := n.byID[id]; ok {
		return number
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(id))
	for sum := h.Sum32(); ; sum++ {
		number := string(binary.NativeEndian.AppendUint32(nil, sum))
		// 0 is reserved: as a packet mark, it means that a group has allowed the packet.
		if _, taken := n.ids[number]; !taken && sum != 0 {
			n.set(id, number)
			return number
		}
	}
}

// drop releases the number of a deleted group.
func (n numbers) drop(id string) {
	delete(n.ids, n.byID[id])
	delete(n.byID, id)
}

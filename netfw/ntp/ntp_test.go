package ntp_test

import (
	"bytes"
	"net"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw/ntp"
)

func TestOnlyRequestsOfClientsGetAResponse(t *testing.T) {
	socket := testutil.MustGet(net.ListenPacket("udp4", "127.0.0.1:0"))(t)
	packets, ended := 0, make(chan error)
	go func() { ended <- ntp.Serve(socket, func(net.Addr) bool { packets++; return packets > 1 }) }()
	client := testutil.MustGet(net.Dial("udp4", socket.LocalAddr().String()))(t)
	defer client.Close()
	packet := func(first byte, size int, fill byte) []byte {
		return append([]byte{first}, bytes.Repeat([]byte{fill}, size-1)...)
	}
	for _, p := range [][]byte{
		packet(4<<3|3, 48, 1),  // beyond the guest's rate
		packet(4<<3|3, 47, 2),  // shorter than a response
		packet(4<<3|4, 48, 3),  // a response
		packet(2<<3|6, 48, 4),  // a control message
		packet(7<<3|3, 48, 5),  // an unknown version
		packet(3<<3|3, 200, 6), // with extensions
	} {
		testutil.MustGet(client.Write(p))(t)
	}
	testutil.Must(t, client.SetDeadline(time.Now().Add(testutil.Timeout)))
	r := make([]byte, 256)
	r = r[:testutil.MustGet(client.Read(r))(t)]
	if len(r) != 48 || r[0] != 3<<3|4 || !bytes.Equal(r[24:32], bytes.Repeat([]byte{6}, 8)) {
		t.Errorf("the first response is %x, want 48 bytes of version 3 for the last request", r)
	}
	testutil.Must(t, socket.Close())
	testutil.Must(t, <-ended)
}

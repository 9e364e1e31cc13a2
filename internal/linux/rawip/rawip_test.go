package rawip

import "testing"

func TestChecksum(t *testing.T) {
	example := []byte{0x00, 0x01, 0xf2, 0x03, 0xf4, 0xf5, 0xf6, 0xf7} // RFC 1071, section 3
	for _, c := range []struct {
		parts [][]byte
		sum   uint16
	}{
		{nil, 0},
		{[][]byte{example}, 0xddf2},
		{[][]byte{example[:2], example[2:]}, 0xddf2},
		{[][]byte{example[:7]}, 0xddf2 - 0xf7},
	} {
		if got := Checksum(c.parts...); got != ^c.sum {
			t.Errorf("%x: got %04x, want %04x", c.parts, got, ^c.sum)
		}
	}
}

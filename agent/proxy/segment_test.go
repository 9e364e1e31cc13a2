package proxy

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"
)

func FuzzSegment(f *testing.F) {
	const synAck = "0050 9c40 00000001 00000002 6012 ffff 0000 0000 020405b4"
	for _, ip := range []string{"4500 002c 0000 4000 4006 0000 0a2b000a 0a2a0102", "60000000 0018 0640" + strings.Repeat("fd", 32)} {
		packet, _ := hex.DecodeString(strings.ReplaceAll(ip+synAck, " ", ""))
		if _, ok := parseSegment(packet); !ok {
			f.Errorf("%x is refused", packet)
		}
		f.Add(packet)
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		s, ok := parseSegment(packet)
		if !ok {
			return
		}
		toClient, toListener := s.resets()
		for _, want := range []segment{s, toClient, toListener} {
			if got, ok := parseSegment(want.packet()); !ok || got.from != want.from || got.to != want.to || !bytes.Equal(got.tcp[4:16], want.tcp[4:16]) {
				t.Errorf("%v is read as %v", want, got)
			}
		}
	})
}

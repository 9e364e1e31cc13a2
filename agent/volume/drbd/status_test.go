package drbd

import (
	"maps"
	"testing"
)

// procFile has lines of Linux 6.12.
const procFile = `version: 8.4.11 (api:1/proto:86-101)
srcversion: 637677C4EAFCF5D1D5446B0 

 7: cs:Unconfigured

17000: cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s---d-
    ns:8 nr:0 dw:4 dr:0 al:1 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:4
17001: cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----
    ns:0 nr:2048 dw:2048 dr:0 al:0 bm:0 lo:0 pe:1 ua:0 ap:0 ep:1 wo:f oos:6144
	[====>...............] sync'ed: 25.0% (6144/8192)K
	finish: 0:00:03 speed: 2,048 (2,048) want: 4,096 K/sec
17002: cs:StandAlone ro:Secondary/Unknown ds:Consistent/DUnknown   r-----
    ns:0 nr:0 dw:0 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
17003: cs:Connected ro:Primary/Secondary ds:Diskless/UpToDate C r-----
    ns:4 nr:10 dw:0 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
`

func TestStatus(t *testing.T) {
	want := map[int]Status{
		7:     {},
		17000: {Connection: Connecting, Primary: true, Disk: UpToDate, PeerDisk: Unknown, Frozen: true},
		17001: {Connection: Syncing, PeerPrimary: true, Disk: Inconsistent, PeerDisk: UpToDate, Received: true},
		17002: {Connection: StandAlone, Disk: Consistent, PeerDisk: Unknown},
		17003: {Connection: Connected, Primary: true, PeerDisk: UpToDate, Received: true},
	}
	if got, err := parseStatus(procFile); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err := parseStatus("17000: cs:Connected st:Primary/Secondary ds:UpToDate/UpToDate C r---\n"); err == nil {
		t.Errorf("another format gives %+v", got)
	}
}

func FuzzStatus(f *testing.F) {
	f.Add(procFile)
	f.Fuzz(func(t *testing.T, text string) {
		devices, _ := parseStatus(text)
		for minor, s := range devices {
			if minor < 0 || s.Connection == Down && s != (Status{}) {
				t.Errorf("device %d is %+v", minor, s)
			}
		}
	})
}

package neighbor

import (
	"net/netip"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit/nstest"
)

func TestLinuxAnswersRequestsAndProbes(t *testing.T) {
	for _, text := range []string{"192.0.2.1/24", "2001:db8::1/64"} {
		own := netip.MustParsePrefix(text)
		ns := nstest.New(t)
		other := own.Addr().Next()
		nstest.Join(t, ns, "eth0", own, nstest.New(t), "eth0", netip.PrefixFrom(other, own.Bits()))
		device, err := ns.Links().LinkByName("eth0")
		if err != nil {
			t.Fatal(err)
		}
		for _, question := range []Message{{Kind: Probe}, {Kind: Pause}, {Kind: Request, Client: own.Addr()}} {
			question.Target = other
			question.Multicast = true
			if err := ns.Do(func() error {
				return ask(Link{device.Attrs().Index, MAC(device.Attrs().HardwareAddr), other.Is6()}, question)
			}); err != nil {
				t.Errorf("%+v: %v", question, err)
			}
		}
	}
}

// ask repeats the question, because a new link drops packets for a moment.
func ask(l Link, question Message) error {
	c, err := Open(l)
	if err != nil {
		return err
	}
	defer c.Close()
	for range 300 {
		for err = c.Send(question); err == nil; {
			var m Message
			m, err = c.Receive(time.Now().Add(100 * time.Millisecond))
			if m.Target == question.Target && m.Kind >= Reply {
				return nil
			}
		}
	}
	return err
}

func TestPauseDiffersFromAProbe(t *testing.T) {
	for _, kind := range []Kind{Probe, Pause} {
		arp, _ := Message{Kind: kind, Target: netip.MustParseAddr("192.0.2.1")}.encodeARP(MAC{2})
		ndp, _ := Message{Kind: kind, Target: netip.MustParseAddr("2001:db8::1")}.encodeNDP(MAC{2})
		a := decodeARP(arp)
		n := decodeNDP(ndp, true)
		if a.Kind != kind || n.Kind != kind {
			t.Errorf("kind %d arrives as %+v and %+v", kind, a, n)
		}
	}
}

func TestOnlyHoltMarksItsPackets(t *testing.T) {
	for _, kind := range []Kind{Request, Probe, Announcement} {
		v4 := Message{Kind: kind, Target: netip.MustParseAddr("192.0.2.1")}
		v6 := Message{Kind: kind, Target: netip.MustParseAddr("2001:db8::1")}
		if kind == Request {
			v4.Client = v4.Target.Next()
			v6.Client = v6.Target.Next()
		}
		arp, _ := v4.encodeARP(MAC{2})
		ndp, _ := v6.encodeNDP(MAC{2})
		for _, marked := range []bool{true, false} {
			v4.Marked = marked
			v6.Marked = marked
			if decodeARP(arp) != v4 || decodeNDP(ndp, true) != v6 {
				t.Errorf("%+v arrives as %+v and %+v", v4, decodeARP(arp), decodeNDP(ndp, true))
			}
			clear(arp[18:24])
			clear(ndp[ipv6Header+5:][:3])
		}
	}
}

func TestFrameArrivesWhole(t *testing.T) {
	m := Message{Kind: Pause, Frame: true, Multicast: true, Target: netip.MustParseAddr("2001:db8::1"),
		Sender: netip.MustParseAddr("192.0.2.1"), Grace: 1500 * time.Millisecond}
	packet := m.encodeFrame()
	if got := decodeFrame(append(packet, 0, 0, 0)); got != m {
		t.Errorf("a padded frame arrives as %+v", got)
	}
	if got := decodeFrame(packet[:len(packet)-1]); got.Kind != 0 {
		t.Errorf("a short frame arrives as %+v", got)
	}
}

func FuzzDecode(f *testing.F) {
	for kind := Request; kind <= Pause; kind++ {
		arp, _ := Message{Kind: kind, Target: netip.MustParseAddr("192.0.2.1")}.encodeARP(MAC{2})
		ndp, _ := Message{Kind: kind, Target: netip.MustParseAddr("2001:db8::1")}.encodeNDP(MAC{2})
		for _, seed := range [][]byte{arp, ndp, arp[:27], ndp[:63], Message{Kind: kind}.encodeFrame()} {
			f.Add(seed)
		}
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		if m := decodeFrame(packet); m.Kind != 0 && decodeFrame(m.encodeFrame()) != m {
			t.Errorf("%+v changes on its way", m)
		}
		if m := decodeARP(packet); m.Kind != 0 {
			if answer, _ := m.Answer().encodeARP(MAC{2}); decodeARP(answer).Target != m.Target {
				t.Errorf("%+v is answered by %x", m, answer)
			}
		}
		if m := decodeNDP(packet, true); m.Kind != 0 {
			if answer, _ := m.Answer().encodeNDP(MAC{2}); decodeNDP(answer, false).Target != m.Target {
				t.Errorf("%+v is answered by %x", m, answer)
			}
		}
	})
}

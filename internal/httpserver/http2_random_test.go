package httpserver

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// randomClient writes frames that are mostly valid, so that a connection gets far before its first error.
type randomClient struct {
	*rand.Rand
	framer  *http2.Framer
	encoder *hpack.Encoder
	block   bytes.Buffer
	ids     []uint32
}

func pick[T any](c *randomClient, choices ...T) T { return choices[c.IntN(len(choices))] }

// mostly returns the usual value, and rarely one of the others.
func mostly[T any](c *randomClient, usual T, others ...T) T {
	if c.IntN(25) > 0 {
		return usual
	}
	return pick(c, others...)
}

func randomFrames(seed uint64) []byte {
	var out bytes.Buffer
	c := &randomClient{Rand: rand.New(rand.NewPCG(seed, 0)), framer: http2.NewFramer(&out, nil)}
	c.framer.AllowIllegalWrites = true
	c.encoder = hpack.NewEncoder(&c.block)
	c.request()
	for range 40 {
		pick(c, c.request, c.request, c.request, c.data, c.data, c.data, c.window, c.control, mostly(c, c.data, c.trailers, c.noise))()
	}
	return out.Bytes()
}

// stream returns one of the latest streams.
func (c *randomClient) stream() uint32 {
	id := pick(c, c.ids[max(len(c.ids)-3, 0):]...)
	return mostly(c, id, id, id, id, id, id, id, 0, id+1, id+100)
}

func (c *randomClient) request() {
	id := uint32(1)
	if len(c.ids) > 0 {
		id = slices.Max(c.ids)
		id = mostly(c, id+2, id+6, id+6, id+6, id, id-2, id+1)
	}
	c.ids = append(c.ids, id)
	fields := [][]string{
		{":method", mostly(c, pick(c, "POST", "GET"), "HEAD", "OPTIONS", "CONNECT", "", "a b")},
		{":scheme", mostly(c, "https", "http", "ftp", "")},
		{":authority", mostly(c, "a", "A:443", "[::1]", "user@a", "a/b", "")},
		{":path", mostly(c, pick(c, "/", "/", "/a%2fb?c", "/wait", "/large", "/slow"),
			"*", "", "a", "//a", "/%zz", "/a b", "http://b/", "/#")},
	}
	fields = mostly(c, fields, fields[1:], fields[:3], [][]string{{":method", "CONNECT"}, fields[2]})
	c.Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
	for range c.IntN(4) {
		fields = append(fields, c.field())
	}
	c.headers(id, c.IntN(3) == 0, slices.Concat(fields...))
}

func (c *randomClient) field() []string {
	return mostly(c,
		pick(c, [][]string{{"cookie", "a=1"}, {"cookie", "b=2"}, {"accept", "*/*"}, {"x-a", ""}, {"x-a", "é"},
			{"expect", "100-continue"}, {"trailer", "x-a"}, {"x-b", strings.Repeat("b", 300)}}...),
		[][]string{{"content-length", pick(c, "0", "1", "5", "16384", "-1", "+1", "x", "")}, {"content-length", "5"}, {"te", "trailers"},
			{"content-length", "1", "content-length", pick(c, "1", "5")}, {"host", pick(c, "a", "A", "b", "")}, {"host", "a", "host", "a"},
			{pick(c, "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade", "te"),
				pick(c, "chunked", "", "Trailers")},
			{pick(c, "X-A", "a b", "", ":path", ":status", ":protocol", ":a"), "/"}, {"x-a", pick(c, " a", "a\t", "a\r\nb: c", "\x00")},
			slices.Repeat([]string{"x-c", strings.Repeat("c", 3000)}, pick(c, 20, 30))}...)
}

func (c *randomClient) trailers() {
	c.headers(c.stream(), c.IntN(4) > 0, pick(c, c.field(), c.field(), nil, []string{"content-length", "1"}, []string{":path", "/"}))
}

func (c *randomClient) headers(id uint32, last bool, pairs []string) {
	for pair := range slices.Chunk(pairs, 2) {
		c.encoder.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]})
	}
	part := c.block.Next(mostly(c, frameSize, 0, 1, 10))
	c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: part, EndStream: last, EndHeaders: c.block.Len() == 0,
		PadLength: mostly[uint8](c, 0, 1, 255), Priority: http2.PriorityParam{StreamDep: mostly(c, 0, 1, id)}})
	if c.block.Len() > 0 {
		c.framer.WriteContinuation(id, true, c.block.Next(frameSize))
	}
}

func (c *randomClient) data() {
	id := c.stream()
	data := c.bytes(mostly(c, pick(c, 0, 1, 5, 1000, frameSize), frameSize-1, frameSize-1, frameSize+1))
	for range mostly(c, 0, 3, 4) {
		c.framer.WriteData(id, false, data)
	}
	c.framer.WriteDataPadded(id, c.IntN(3) == 0, data, mostly(c, nil, []byte{}, make([]byte, 9)))
}

func (c *randomClient) window() {
	c.framer.WriteWindowUpdate(pick(c, 0, c.stream(), c.stream()), mostly(c, pick[uint32](c, 1, 1000, 100_000), 0, maxWindow))
}

func (c *randomClient) control() {
	switch c.IntN(5) {
	case 0:
		c.framer.WritePing(c.IntN(4) == 0, [8]byte(c.bytes(8)))
	case 1:
		c.framer.WritePriority(c.stream(), http2.PriorityParam{StreamDep: mostly(c, 0, c.stream())})
	case 2:
		setting := http2.Setting{ID: http2.SettingInitialWindowSize, Val: mostly(c, pick[uint32](c, 0, 3, 2000, 1<<20), maxWindow, 1<<31)}
		other := http2.Setting{ID: http2.SettingID(c.IntN(11)), Val: pick[uint32](c, 0, 1, 2, frameSize, 1<<24)}
		c.framer.WriteSettings(mostly(c, []http2.Setting{setting}, []http2.Setting{other}, []http2.Setting{other, setting, setting})...)
	case 3:
		c.framer.WriteRSTStream(c.stream(), http2.ErrCode(c.IntN(16)))
	case 4:
		mostly(c, func() error { return c.framer.WritePriorityUpdate(c.stream(), mostly(c, "u=1", "=")) },
			func() error { return c.framer.WriteGoAway(0, http2.ErrCode(c.IntN(2)), nil) }, c.framer.WriteSettingsAck)()
	}
}

func (c *randomClient) noise() {
	c.framer.WriteRawFrame(http2.FrameType(c.IntN(18)), http2.Flags(c.Uint32()), pick(c, 0, c.stream()), c.bytes(c.IntN(10)))
}

func (c *randomClient) bytes(n int) []byte {
	data := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(c.Uint32())}).Read(data)
	return data
}

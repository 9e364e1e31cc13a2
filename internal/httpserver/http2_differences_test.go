package httpserver

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// events are lines that begin with a kind, such as "reset 1 CANCEL".
type events []string

func (e events) has(prefix string) bool { return len(e.without(prefix)) < len(e) }

func (e events) without(prefixes ...string) events {
	return slices.DeleteFunc(slices.Clone(e), func(event string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(event, prefix) })
	})
}

// streamState is what both servers have agreed on so far.
type streamState struct {
	used, requestEnded, answerEnded, resetByClient, resetByServer bool

	missing int // the rest of Content-Length
}

func (s streamState) closed() bool {
	return s.resetByClient || s.resetByServer || s.requestEnded && s.answerEnded
}

// step is one frame, and the reactions of both servers.
type step struct {
	head          http2.FrameHeader
	frame         http2.Frame
	err           error // of the parser
	ours, library events
	streams       map[uint32]streamState // before the frame
	lastID        uint32
	settings      int    // how many the client has sent
	lastParsedID  uint32 // of the streams whose head the parser has accepted
}

func (s *step) advance() {
	state := s.state()
	if lengths := s.values("content-length"); s.opens() && lengths != nil {
		state.missing, _ = strconv.Atoi(lengths[0])
	}
	state.missing -= s.dataSize()
	if s.opens() && s.err == nil {
		s.lastParsedID = s.head.StreamID
	}
	switch s.head.Type {
	case http2.FrameHeaders, http2.FrameData:
		state.used = state.used || s.opens()
		s.lastID = max(s.lastID, s.head.StreamID)
		state.requestEnded = state.requestEnded || s.head.Flags.Has(http2.FlagDataEndStream)
	case http2.FrameRSTStream:
		state.resetByClient = true
	case http2.FrameSettings:
		s.settings += int(s.head.Length / 6)
	}
	s.streams[s.head.StreamID] = state
	for _, event := range s.ours {
		var kind string
		var id uint32
		fmt.Sscan(event, &kind, &id)
		state := s.streams[id]
		state.answerEnded = state.answerEnded || kind == "end"
		state.resetByServer = state.resetByServer || kind == "reset"
		s.streams[id] = state
	}
}

func (s *step) state() streamState { return s.streams[s.head.StreamID] }

func (s *step) opens() bool { return s.head.Type == http2.FrameHeaders && s.head.StreamID > s.lastID }

func (s *step) fields() []hpack.HeaderField {
	if f, ok := s.frame.(*http2.MetaHeadersFrame); ok && f != nil {
		return f.Fields
	}
	return nil
}

func (s *step) openStreams() (n int) {
	for _, state := range s.streams {
		if state.used && !state.closed() {
			n++
		}
	}
	return n
}

func (s *step) headSize() (size uint32) {
	for _, field := range s.fields() {
		size += field.Size()
	}
	return size
}

func (s *step) dataSize() int {
	if f, ok := s.frame.(*http2.DataFrame); ok {
		return len(f.Data())
	}
	return 0
}

func (s *step) hasField(matches func(hpack.HeaderField) bool) bool {
	return slices.ContainsFunc(s.fields(), matches)
}

func (s *step) values(name string) (values []string) {
	for _, field := range s.fields() {
		if field.Name == name {
			values = append(values, field.Value)
		}
	}
	return values
}

// reset reports whether the frame's stream was reset with this code, and nothing else was sent.
func (s *step) reset(e events, code http2.ErrCode) bool {
	return slices.Equal(e.without("broken", "canceled"), events{fmt.Sprint("reset ", s.head.StreamID, " ", code)})
}

func (s *step) malformed(e events) bool {
	return s.reset(e, http2.ErrCodeProtocol) && !e.has("request")
}

func away(e events, code http2.ErrCode) bool { return e.has(fmt.Sprint("away 0 ", code)) }

// explain returns the allowed difference between the servers' reactions, or the zero value if they agree.
func (s *step) explain() (d difference, allowed bool) {
	if s.ours.has("panic") || s.ours.has("unreadable") {
		return d, false
	}
	if s.ours.has("away") || s.library.has("away") { // handlers learn of the end sooner or later
		s.ours = s.ours.without("broken", "canceled")
		s.library = s.library.without("broken", "canceled")
	}
	if slices.Equal(s.ours, s.library) {
		return d, true
	}
	for _, d := range differences {
		if d.applies(s) {
			return d, true
		}
	}
	return d, false
}

type difference struct {
	reason   string // begins with the section of RFC 9113
	diverges bool   // the servers' states differ afterwards, so the comparison ends
	applies  func(*step) bool
}

// The RFC allows Holt's reaction in each case but the last one.
var differences = []difference{
	{"5.1.1: a malformed head uses up its stream's ID; the library takes the stream for idle", true, func(s *step) bool {
		return s.head.StreamID > s.lastParsedID && s.head.StreamID <= s.lastID && !s.ours.has("request") &&
			(s.head.Type == http2.FrameHeaders || away(s.library, http2.ErrCodeProtocol) && !s.ours.has("away"))
	}},
	{"5.1: frames that may have crossed the server's reset are dropped; the library resets again, or closes", false, func(s *step) bool {
		crossed := false // Holt remembers only the highest stream that it has reset
		for id, state := range s.streams {
			crossed = crossed || state.resetByServer && id >= s.head.StreamID
		}
		return crossed && (s.state().closed() || !s.state().used) && len(s.ours) == 0 &&
			(s.head.Type == http2.FrameData && s.reset(s.library, http2.ErrCodeStreamClosed) ||
				s.head.Type == http2.FrameHeaders && away(s.library, http2.ErrCodeProtocol))
	}},
	{"5.1: HEADERS on a closed stream is STREAM_CLOSED; the library says PROTOCOL_ERROR", true, func(s *step) bool {
		return s.head.Type == http2.FrameHeaders && s.state().closed() &&
			away(s.ours, http2.ErrCodeStreamClosed) && away(s.library, http2.ErrCodeProtocol)
	}},
	{"5.1: an error on an idle stream closes the connection; the library resets the stream, against section 6.4", true, func(s *step) bool {
		_, streamError := errors.AsType[http2.StreamError](s.err)
		return streamError && (s.head.StreamID%2 == 0 || s.head.StreamID > s.lastID && !s.opens()) &&
			away(s.ours, http2.ErrCodeProtocol) && s.malformed(s.library)
	}},
	{"5.1.2: a stream beyond the limit gets REFUSED_STREAM; the library says PROTOCOL_ERROR", false, func(s *step) bool {
		return s.opens() && s.openStreams() == maxStreams && s.reset(s.ours, http2.ErrCodeRefusedStream) && s.malformed(s.library)
	}},
	{"5.4.1: a PRIORITY that depends on itself closes the connection; the library resets the stream", true, func(s *step) bool {
		f, ok := s.frame.(*http2.PriorityFrame)
		return ok && f.StreamDep == f.StreamID && away(s.ours, http2.ErrCodeProtocol) && s.malformed(s.library)
	}},
	{"5.5: the priorities of RFC 9218 are an extension that Holt ignores; the library checks their setting", true, func(s *step) bool {
		f, ok := s.frame.(*http2.SettingsFrame)
		if !ok {
			return false
		}
		value, _ := f.Value(http2.SettingNoRFC7540Priorities)
		return value > 1 && away(s.library, http2.ErrCodeProtocol)
	}},
	{"6.2: too much padding in HEADERS closes the connection; the library resets the stream", true, func(s *step) bool {
		failure, ok := errors.AsType[http2.StreamError](s.err)
		return ok && failure.Cause == nil && s.head.Type == http2.FrameHeaders &&
			away(s.ours, http2.ErrCodeProtocol) && s.malformed(s.library)
	}},
	{"6.5: settings may repeat, and a needless acknowledgement is no error; the library closes", true, func(s *step) bool {
		f, ok := s.frame.(*http2.SettingsFrame)
		return ok && (f.IsAck() || f.HasDuplicates() || f.NumSettings() > 100) && away(s.library, http2.ErrCodeProtocol)
	}},
	{"8.1: a request without a body needs no 100 Continue; the library sends it", false, func(s *step) bool {
		return s.opens() && s.head.Flags.Has(http2.FlagHeadersEndStream) &&
			slices.Equal(s.ours, s.library.without(fmt.Sprint("status ", s.head.StreamID, " 100")))
	}},
	{"8.1: trailers are dropped unread; the library refuses some names if the head has announced trailers", true, func(s *step) bool {
		return s.head.Type == http2.FrameHeaders && !s.opens() && !s.ours.has("away") && s.malformed(s.library) &&
			s.hasField(func(f hpack.HeaderField) bool { return !httpguts.ValidTrailerHeader(f.Name) })
	}},
	{"8.1.1: a Content-Length that is invalid, repeated or without a body is malformed; the library goes on", true, func(s *step) bool {
		lengths := s.values("content-length")
		if !s.opens() || lengths == nil {
			return false
		}
		length, err := strconv.ParseUint(lengths[0], 10, 63)
		return (err != nil || len(lengths) > 1 || length > 0 && s.head.Flags.Has(http2.FlagHeadersEndStream)) && s.malformed(s.ours)
	}},
	{"8.1.1: a body that ends too soon is malformed; the library only fails the handler's read", true, func(s *step) bool {
		return (s.head.Type == http2.FrameData || s.head.Type == http2.FrameHeaders) && s.head.Flags.Has(http2.FlagDataEndStream) &&
			s.state().missing > s.dataSize() && s.malformed(s.ours) && !s.library.has("body")
	}},
	{"8.2.2: a field of the connection resets the stream; the library answers 400, or lets an empty TE pass", true, func(s *step) bool {
		return s.opens() && s.malformed(s.ours) && s.hasField(func(f hpack.HeaderField) bool {
			return connectionSpecific(http.CanonicalHeaderKey(f.Name)) || f.Name == "te" && !strings.EqualFold(f.Value, "trailers")
		})
	}},
	{"8.2.2: TE may say trailers twice, or in capitals; the library answers 400", true, func(s *step) bool {
		te := s.values("te")
		return te != nil && !slices.Equal(te, []string{"trailers"}) && s.library.has(fmt.Sprint("status ", s.head.StreamID, " 400")) &&
			!slices.ContainsFunc(te, func(value string) bool { return !strings.EqualFold(value, "trailers") })
	}},
	{"8.3.1: a request of http or https needs a host; the library passes an empty one on", true, func(s *step) bool {
		return s.opens() && strings.Join(append(s.values(":authority"), s.values("host")...), "") == "" && s.malformed(s.ours)
	}},
	{"8.3.1: Host and :authority may differ in case; the library resets the stream", true, func(s *step) bool {
		host := strings.Join(s.values("host"), " ")
		authority := strings.Join(s.values(":authority"), " ")
		return host != authority && strings.EqualFold(host, authority) && s.malformed(s.library)
	}},
	{"10.5: Holt limits inflated heads and floods of settings; the library does not", true, func(s *step) bool {
		return s.opens() && s.openStreams() >= maxInflated && s.reset(s.ours, http2.ErrCodeRefusedStream) && s.headSize() > inflatedBy ||
			s.head.Type == http2.FrameSettings && s.settings > maxDebt/2 && away(s.ours, http2.ErrCodeEnhanceYourCalm)
	}},
	{"10.5.1: a large head gets 431; the library adds a text, and first checks the part that it has kept", true, func(s *step) bool {
		f, ok := s.frame.(*http2.MetaHeadersFrame)
		return ok && f != nil && f.Truncated && s.ours.has(fmt.Sprint("status ", f.StreamID, " 431")) && !s.library.has("request")
	}},
	{"8.2.1: neither server refuses spaces around a value; Holt trims them, and the library does not", true, func(s *step) bool {
		return s.opens() && s.hasField(func(f hpack.HeaderField) bool {
			parsed := slices.Contains([]string{"host", "te", "content-length"}, f.Name)
			return strings.Trim(f.Value, " \t") != f.Value &&
				(parsed || slices.Equal(s.ours.without("request"), s.library.without("request")))
		})
	}},
}

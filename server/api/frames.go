package api

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/http"
	"strconv"

	"github.com/gorilla/websocket"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/storage"
)

// frameWriter writes watch events: JSON objects one after the other, or protobuf messages with their length before them (4
// bytes, big endian). Events are buffered until flush, because one write to the connection costs as much for one event as for
// many.
type frameWriter struct {
	out      *responder
	w        http.ResponseWriter
	control  *http.ResponseController
	r        *request
	accepted accepted
	// sentColumns is set once a table has been sent. Only the first table carries the column definitions.
	sentColumns bool
	gzip        bool          // compress the events, which must be JSON
	pending     *bytes.Buffer // from the pool buffers; nil while no event is buffered
	// socket, unless nil, takes each event as one message. Then w and control are nil.
	socket *webSocket
}

// eventError ends a watch that cannot go on.
const eventError fsm.EventType = "ERROR"

// respond begins a plain HTTP response.
func (f *frameWriter) respond(w http.ResponseWriter) {
	w.Header().Set("Content-Type", f.accepted.contentType(true))
	w.Header().Set("Cache-Control", "no-cache, private")
	if f.gzip {
		w.Header().Set("Content-Encoding", "gzip")
	}
	w.WriteHeader(http.StatusOK)
	f.w = w
	f.control = http.NewResponseController(w)
}

// close ends the stream. It discards events that were not flushed.
func (f *frameWriter) close() {
	if f.socket != nil {
		f.socket.close(websocket.CloseNormalClosure)
	}
	f.release()
}

// flush sends the buffered events.
func (f *frameWriter) flush() error {
	if f.socket != nil {
		return f.sendMessage()
	}
	if f.pending != nil {
		if _, err := f.w.Write(f.pending.Bytes()); err != nil {
			return err
		}
		f.release()
	}
	return f.control.Flush()
}

// sendMessage sends the pending event. A message has its own length, so protobuf goes without the prefix.
func (f *frameWriter) sendMessage() error {
	if f.pending == nil {
		return nil
	}
	defer f.release()
	if f.accepted.format == formatProtobuf {
		return f.socket.send(websocket.BinaryMessage, f.pending.Bytes()[4:])
	}
	return f.socket.send(websocket.TextMessage, f.pending.Bytes())
}

func (f *frameWriter) release() {
	if f.pending != nil {
		releaseBuffer(f.pending)
		f.pending = nil
	}
}

// event writes one step of the watch.
func (f *frameWriter) event(e storage.Event) error {
	if e.Type == storage.Bookmark {
		return f.bookmark(e.Revision, e.InitialEnd)
	}
	return f.object(e.Type, e.Object)
}

// object writes one event about o.
func (f *frameWriter) object(t fsm.EventType, o *fsm.Object) error {
	data, err := f.encode(o)
	if err != nil {
		return err
	}
	return f.frame(t, data)
}

func (f *frameWriter) encode(o *fsm.Object) ([]byte, error) {
	o = f.r.kind.Shown(o)
	switch f.accepted.shape {
	case shapeTable:
		t, err := f.out.table(f.r.kind, []*fsm.Object{o}, metav1.ListMeta{ResourceVersion: o.Value.GetResourceVersion()},
			f.accepted.version, f.r.query.Get("includeObject"))
		if err != nil {
			return nil, err
		}
		if f.sentColumns {
			t.ColumnDefinitions = nil
		}
		f.sentColumns = true
		return encodeValue(t, f.accepted.format)
	case shapePartial:
		return encodeValue(partial(o.Value, f.accepted.version), f.accepted.format)
	}
	return encodeItem(o, f.accepted.format)
}

// bookmark tells the client that everything up to revision has been sent. initial marks the end of the initial events.
func (f *frameWriter) bookmark(revision uint64, initial bool) error {
	v := f.r.kind.New()
	v.GetObjectKind().SetGroupVersionKind(f.r.kind.GVK)
	v.SetResourceVersion(strconv.FormatUint(revision, 10))
	if initial {
		v.SetAnnotations(map[string]string{metav1.InitialEventsAnnotationKey: "true"})
	}
	return f.object(storage.Bookmark, &fsm.Object{Key: f.r.kind.Key("", ""), Revision: revision, Value: v})
}

// end tells the client why the watch cannot continue. If that fails, it only logs the error.
func (f *frameWriter) end(cause error) {
	if err := f.sendError(cause); err != nil {
		f.out.log.Debug("failed to send the error that ended a watch", "path", f.r.info.Path, "error", err)
	}
}

func (f *frameWriter) sendError(cause error) error {
	status := statusOf(cause)
	status.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
	data, err := encodeValue(&status, f.accepted.format)
	if err != nil {
		return err
	}
	if err := f.frame(eventError, data); err != nil {
		return err
	}
	return f.flush()
}

// frame writes one event whose object is encoded already.
// Writes to the in-memory buffer cannot fail, so an error comes from encoding the protobuf frame or from added, which may
// flush to the client.
func (f *frameWriter) frame(t fsm.EventType, object []byte) error {
	switch {
	case f.gzip:
		f.buffer().Write(gzipFrame(t, object))
	case f.accepted.format == formatProtobuf:
		if err := protobufFrame(f.buffer(), t, object); err != nil {
			return err
		}
	default:
		jsonFrame(f.buffer(), t, object)
	}
	return f.added(object)
}

func (f *frameWriter) buffer() *bytes.Buffer {
	if f.pending == nil {
		f.pending = newBuffer()
	}
	return f.pending
}

// added counts an event that was just buffered. It flushes if the buffer is full, or if the client uses a WebSocket.
func (f *frameWriter) added(object []byte) error {
	f.r.series.Sent(len(object))
	if f.socket == nil && f.pending.Len() < bufferSize {
		return nil
	}
	return f.flush()
}

// jsonFrame appends an event. Event types need no escaping.
func jsonFrame(to *bytes.Buffer, t fsm.EventType, object []byte) {
	to.WriteString(`{"type":"`)
	to.WriteString(string(t))
	to.WriteString(`","object":`)
	to.Write(object)
	to.WriteString("}\n")
}

func protobufFrame(to *bytes.Buffer, t fsm.EventType, object []byte) error {
	e := metav1.WatchEvent{Type: string(t), Object: runtime.RawExtension{Raw: object}}
	data, err := e.Marshal()
	if err != nil {
		return fmt.Errorf("encode watch event: %w", err)
	}
	to.Write(binary.BigEndian.AppendUint32(to.AvailableBuffer(), uint32(len(data))))
	to.Write(data)
	return nil
}

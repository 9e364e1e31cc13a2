package transfer

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// A stream is a series of frames, so that an error can follow data. A frame has a type, a length of 4 bytes, and a body.
const (
	infoFrame = 'i'
	dataFrame = 'd'
	endFrame  = 'e' // its body is an error's text, or empty
	// maxText limits the frames that are read into memory.
	maxText = 64 << 10
)

// Sender writes a stream as an HTTP response.
type Sender struct{ w http.ResponseWriter }

// NewSender sends the Info.
func NewSender(w http.ResponseWriter, info Info) (Sender, error) {
	w.Header().Set("Content-Type", "application/octet-stream")
	text, _ := json.Marshal(info) // a number and a string cannot fail
	s := Sender{w}
	return s, s.frame(infoFrame, text)
}

// Write sends a part of the archive.
func (s Sender) Write(p []byte) (int, error) {
	if err := s.frame(dataFrame, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// End marks the end of the archive. If cause is not nil, the receiver gets it as its error.
func (s Sender) End(cause error) error {
	var text []byte
	if cause != nil {
		text = []byte(cause.Error())
	}
	return s.frame(endFrame, text[:min(len(text), maxText)])
}

func (s Sender) frame(kind byte, body []byte) error {
	head := binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(body)))
	if _, err := s.w.Write(head); err != nil {
		return err
	}
	if _, err := s.w.Write(body); err != nil {
		return err
	}
	return http.NewResponseController(s.w).Flush()
}

// Receiver reads the archive of a stream.
type Receiver struct {
	Info Info
	// Sender names the other side in an error that it sends. The default is "the node".
	Sender string
	in     io.Reader
	left   int64 // of the current data frame
	err    error
}

// NewReceiver reads the Info.
func NewReceiver(in io.Reader) (*Receiver, error) {
	r := &Receiver{Sender: "the node", in: in}
	kind, text, err := r.frame()
	if err != nil {
		return nil, err
	}
	if kind != infoFrame || json.Unmarshal(text, &r.Info) != nil {
		return nil, errors.New("the node's response is not a volume stream")
	}
	return r, nil
}

// Read returns io.EOF only after the sender has ended the archive without an error.
// The first error is kept in r.err, and every later call returns it.
func (r *Receiver) Read(p []byte) (int, error) {
	for r.left == 0 && r.err == nil {
		kind, text, err := r.frame()
		switch {
		case err != nil || kind == dataFrame:
			r.err = err
		case kind == endFrame && len(text) == 0:
			r.err = io.EOF
		default:
			r.err = fmt.Errorf("%s reports: %s", r.Sender, text)
		}
	}
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.in.Read(p[:min(int64(len(p)), r.left)])
	r.left -= int64(n)
	// An error that comes with the frame's last byte is left for the read of the next frame to find.
	if err != nil && r.left > 0 {
		r.err = broken(err)
	}
	return n, r.err
}

// frame reads the next frame. It leaves the body of a data frame to Read.
func (r *Receiver) frame() (kind byte, text []byte, err error) {
	var head [5]byte
	if _, err := io.ReadFull(r.in, head[:]); err != nil {
		return 0, nil, broken(err)
	}
	length := int64(binary.BigEndian.Uint32(head[1:]))
	if head[0] == dataFrame {
		r.left = length
		return dataFrame, nil, nil
	}
	text = make([]byte, min(length, maxText))
	if _, err := io.ReadFull(r.in, text); err != nil {
		return 0, nil, broken(err)
	}
	return head[0], text, nil
}

// broken describes a lost connection. It does not wrap the cause, because callers would take io.EOF for a complete archive.
func broken(cause error) error {
	return fmt.Errorf("the connection broke between this command and the server, or between the server and the node: %v", cause)
}

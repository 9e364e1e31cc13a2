package transfer

import (
	"bytes"
	"errors"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
)

func stream(end error) []byte {
	w := httptest.NewRecorder()
	s, _ := NewSender(w, Info{Bytes: 6})
	_, _ = s.Write([]byte("abc"))
	_, _ = s.Write([]byte("def"))
	_ = s.End(end)
	return w.Body.Bytes()
}

func receive(data []byte) ([]byte, error) {
	r, err := NewReceiver(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func TestOnlyAWholeStreamEndsWithoutAnError(t *testing.T) {
	whole := stream(nil)
	if got, err := receive(whole); string(got) != "abcdef" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	for i := range whole {
		if _, err := receive(whole[:i]); err == nil {
			t.Errorf("a stream of %d of %d bytes is accepted", i, len(whole))
		}
	}
	if _, err := receive(stream(errors.New("bad disk"))); err == nil || !strings.Contains(err.Error(), "bad disk") {
		t.Errorf("got %v, want the sender's error", err)
	}
}

func FuzzReceiver(f *testing.F) {
	f.Add(stream(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		if got, _ := receive(data); len(got) > len(data) {
			t.Errorf("%d bytes became %d", len(data), len(got))
		}
	})
}

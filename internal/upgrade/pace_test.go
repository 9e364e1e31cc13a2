package upgrade

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

// costlyReader takes 10 ms for each byte, and computes for a part of that time.
type costlyReader struct{ computePerByte, computed time.Duration }

func (r *costlyReader) Read([]byte) (int, error) {
	time.Sleep(10 * time.Millisecond)
	r.computed += r.computePerByte
	return 1, nil
}

func TestAPacedReaderRestsAsLongAsItComputes(t *testing.T) {
	for name, c := range map[string]struct{ computePerByte, want time.Duration }{
		"a slow processor":   {10 * time.Millisecond, 20 * time.Second},
		"a slow network":     {time.Millisecond, 11 * time.Second},
		"several processors": {40 * time.Millisecond, 20 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			source := &costlyReader{computePerByte: c.computePerByte}
			began := time.Now()
			reader := &pacedReader{reader: source, cpuTime: func() time.Duration { return source.computed }, resumed: began}
			_, err := io.CopyN(io.Discard, reader, 1000)
			testkit.Must(t, err)
			if took := time.Since(began); (took - c.want).Abs() > paceInterval {
				t.Errorf("%s: 10 s of reading took %s, want %s", name, took, c.want)
			}
		})
	}
}

package restic

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestOutputOfABackup(t *testing.T) {
	var progress []int64
	out := &output{progress: func(done int64) { progress = append(progress, done) }}
	w := &lineWriter{handle: out.handleStdout}
	text := `{"message_type":"status","bytes_done":5}
plain text
{"message_type":"status","bytes_restored":4,"bytes_skipped":3}
{"message_type":"status","current_files":["` + strings.Repeat("x", 2*maxLine) + `"],"bytes_done":8}
{"message_type":"summary","snapshot_id":"abc","total_bytes_processed":9}
`
	for part := range slices.Chunk([]byte(text), 7) {
		w.Write(part)
	}
	if want := (Summary{Snapshot: "abc", Bytes: 9}); out.summary != want || !slices.Equal(progress, []int64{5, 7}) {
		t.Errorf("got the summary %+v and the progress %v", out.summary, progress)
	}
}

func TestTheFirstAndTheLastErrorAreKept(t *testing.T) {
	out := &output{}
	w := &lineWriter{handle: out.handleStderr}
	w.Write([]byte(`
{"message_type":"error","error":{"message":"open a: no such file"}}
something in between
{"message_type":"exit_error","code":1,"message":"Fatal: it has failed\nmain.go:12"}
`))
	if out.firstError != "open a: no such file" || out.lastError != "it has failed" {
		t.Errorf("got %q and %q", out.firstError, out.lastError)
	}
}

func FuzzOutput(f *testing.F) {
	f.Add([]byte(`{"message_type":"summary","snapshot_id":"abc"}`+"\nFatal: no\n"), uint8(3))
	f.Add([]byte(`{"message":"a\nb","error":{"message":"`+strings.Repeat("é", maxMessage)+"\"}}\nnull\n"), uint8(0))
	f.Fuzz(func(t *testing.T, text []byte, size uint8) {
		parse := func(partSize int) *output {
			out := &output{}
			stdout := &lineWriter{handle: out.handleStdout}
			stderr := &lineWriter{handle: out.handleStderr}
			for part := range slices.Chunk(text, partSize) {
				stdout.Write(bytes.Clone(part))
				stderr.Write(part)
			}
			return out
		}
		whole := parse(len(text) + 1)
		split := parse(int(size) + 1)
		if whole.summary != split.summary || whole.firstError != split.firstError || whole.lastError != split.lastError {
			t.Errorf("the result depends on the size of the writes: %+v and %+v", whole, split)
		}
		for _, message := range []string{whole.firstError, whole.lastError} {
			if len(message) > maxMessage || strings.Contains(message, "\n") {
				t.Errorf("%q is not a short line", message)
			}
		}
	})
}

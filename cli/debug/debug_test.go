package debug

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func testFilter(t *testing.T) *filter {
	t.Helper()
	f, err := newFilter(strings.NewReader("\x01msgerrorGETthe pull has failedconnection refusedCrashLoopBackOffadminended with code %d\x02"))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestLogLines(t *testing.T) {
	f := testFilter(t)
	for _, c := range [][2]string{
		{`time=1 msg="the pull has failed" pod=a/b error="via http://u:sesame@p 10.0.0.1:80: connection refused"`,
			`time=1 msg="the pull has failed" pod=a/b error="… 10.0.0.1:80: connection refused"`},
		{`time=1 error=admin sesame=1234`, `time=1 error=… …=…`},
		{`time=1 error="a \" pod=sesame b"`, `time=1 error=…`},
		{`time=1 error="cut off pod=sesame`, `time=1 …`},
		{`time=1 "a pod=sesame b"=c`, `time=1 …`},
		{`time=1 image=u:sesame@host/a server=holt1.agent.a.b.c`, `time=1 image=… server=…`},
		{`pod=sesame fe80::1%sesame [115 101 115]`, `…`},
		{`CrashLoopBackOff: OpenSesame ended with code 137`, `CrashLoopBackOff: … ended with code 137`},
		{`agent/agent.go:12 +0x1d`, `agent/agent.go:12 …`},
	} {
		if got := logLine(f, c[0]); got != c[1] {
			t.Errorf("%s\n got %s\nwant %s", c[0], got, c[1])
		}
	}
}

func TestMetricsKeepAllowedLabels(t *testing.T) {
	var got strings.Builder
	err := copyMetrics(testFilter(t), &got, strings.NewReader("# sesame\n"+`a{path="/\",pod=\"sesame",verb="GET",resource="sesame",le="+Inf"} 2 17`))
	if want := `a{path="…",verb="GET",resource="…",le="+Inf"} 2` + "\n"; err != nil || got.String() != want {
		t.Errorf("got %q, %v; want %q", &got, err, want)
	}
}

func TestUnlistedSettingsHaveNoValue(t *testing.T) {
	got := fmt.Sprint(settings(testFilter(t), map[string]string{"future": "sesame", "join": "https://a:1/?sesame,b", "port": "1", "token": ""}))
	if want := "map[future:… join:a:1,b port:1 token:]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSizesAreBounded(t *testing.T) {
	b := &bundle{filter: testFilter(t), archive: tar.NewWriter(io.Discard)}
	chunk := make([]byte, 1<<20)
	for range 20 {
		b.add(t.Context(), "endless", func(_ context.Context, w io.Writer) (err error) {
			for err == nil {
				_, err = w.Write(chunk)
			}
			return nil
		})
	}
	if b.size != maxBundle || len(b.missing) != 20 {
		t.Errorf("the bundle has %d bytes and %d notes", b.size, len(b.missing))
	}
	file := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(file, append(make([]byte, maxLog), "\nlast\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := tail(file); got != "last\n" || err != nil {
		t.Errorf("the tail has %d bytes: %v", len(got), err)
	}
}

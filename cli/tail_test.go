package cli

import (
	"bufio"
	"fmt"
	"strings"
	"testing"
)

func TestLogsArePrintedAsPlainText(t *testing.T) {
	const last = `{"last":true}`
	for stream, want := range map[string]string{
		`{"lines":[{"text":"\u001b[31mred\t\u001b]0;title\u009b\r"}],"notes":["a\nb"]}` + last: "red\t\uFFFD]0;title\uFFFD\n|note: a\uFFFDb\n|<nil>",

		`{"several":true,"lines":[{"pod":"a","text":"1","partial":true},{"pod":"a","text":"2","partial":true},` +
			`{"pod":"b","container":"c","text":"3"}]}` + last: "[a/] 12\n[b/c] 3\n||<nil>",

		`{"lines":[{"text":"half"}]}`:                    "half\n||the log stream was interrupted: EOF; run the command again",
		`{"last":true,"failed":true,"notes":["no pod"]}`: "||no pod",
	} {
		var out, notes strings.Builder
		err := (&logPrinter{out: bufio.NewWriter(&out), notes: &notes}).copy(strings.NewReader(stream))
		if got := fmt.Sprintf("%s|%s|%v", &out, &notes, err); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTailChecksItsArguments(t *testing.T) {
	for args, want := range map[string]string{"service/web": "not a pod or a workload", "web --tail=-1": "holt logs", "web --since=-1m": "positive"} {
		if _, err := holt(strings.Fields("tail " + args)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

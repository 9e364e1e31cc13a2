package diagnosis

import (
	"context"
	"strings"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/terminal"
)

const (
	// logTimeout bounds the wait for a node, so that a lost one does not hold up a diagnosis.
	logTimeout = 2 * time.Second
	// maxLogs bounds the logs that one diagnosis quotes.
	maxLogs = 2
)

// Logs reads the ends of logs from the nodes. It does not authorize.
type Logs interface {
	Last(ctx context.Context, namespace, pod, container string, previous bool, n int) ([]string, error)
	// LastOfApp reads the log of the newest deleted pod of an app.
	LastOfApp(ctx context.Context, app fsm.Key, n int) (pod, container string, lines []string, err error)
}

// quoteLogs fills in the log lines of the first findings, if the caller may read them.
func (v visit) quoteLogs() {
	quoted := 0
	for i := range v.d.Findings {
		f := &v.d.Findings[i]
		if f.Log == nil || v.Logs == nil || quoted == maxLogs {
			continue
		}
		quoted++
		// The log of an unknown pod needs the right to all logs of the namespace.
		if !v.mayQuietly("get", fsm.Key{Resource: "pods/log", Namespace: v.d.Namespace, Name: f.Log.Pod}) {
			v.unchecked("the logs, which you are not allowed to read")
		} else if err := v.ReadLog(v.ctx, v.d.Namespace, f.Log); err != nil {
			v.unchecked("the log, which cannot be read: %v", err)
		}
		ExplainLog(v.View, v.d.Namespace, f)
	}
}

// ReadLog fills in the lines of a Log. The caller must have checked that the reader may see them.
func (c Config) ReadLog(ctx context.Context, namespace string, log *holtapi.LogExcerpt) (err error) {
	if c.Logs == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	var lines []string
	if log.Pod == "" {
		app := fsm.Key{Resource: log.AppResource, Namespace: namespace, Name: log.AppName}
		log.Pod, log.Container, lines, err = c.Logs.LastOfApp(ctx, app, holtapi.MaxLogLines)
	} else {
		lines, err = c.Logs.Last(ctx, namespace, log.Pod, log.Container, log.Previous, holtapi.MaxLogLines)
	}
	for _, line := range lines {
		if strings.Trim(line, " \t\r^~") != "" { // Python underlines the code in a traceback
			log.Lines = append(log.Lines, plaintext.ShortLine(terminal.Plain(line), holtapi.MaxLogLine))
		}
	}
	return err
}

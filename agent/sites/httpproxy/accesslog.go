package httpproxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// maxPendingLog bounds the lines that wait for a slow writer. Further lines are dropped and counted.
const maxPendingLog = 1 << 20

// logEntry is one line of the access log. Its JSON keys are the names of nginx's variables.
type logEntry struct {
	Time         time.Time `json:"time"`
	Client       string    `json:"remote_addr"`
	User         string    `json:"remote_user,omitempty"`
	Host         string    `json:"host"`
	Method       string    `json:"request_method"`
	Target       string    `json:"request_uri"`
	Protocol     string    `json:"server_protocol"`
	Status       int       `json:"status"`
	Sent         int64     `json:"body_bytes_sent"`
	Received     int64     `json:"request_length"`
	Seconds      float64   `json:"request_time"`
	Referer      string    `json:"http_referer,omitempty"`
	UserAgent    string    `json:"http_user_agent,omitempty"`
	Namespace    string    `json:"namespace,omitempty"`
	Route        string    `json:"ingress_name,omitempty"`
	Backend      string    `json:"proxy_upstream_name,omitempty"`
	Endpoint     string    `json:"upstream_addr,omitempty"`
	EndpointTime float64   `json:"upstream_response_time,omitempty"`
	ID           string    `json:"req_id,omitempty"`
}

func newLogEntry(r *request, end time.Time) *logEntry {
	e := &logEntry{
		Time:      end,
		Client:    r.origin.text,
		User:      r.user,
		Host:      r.in.Host,
		Method:    r.in.Method,
		Target:    r.in.RequestURI,
		Protocol:  r.in.Proto,
		Status:    r.status,
		Sent:      r.sent,
		Received:  requestSize(r),
		Seconds:   end.Sub(r.start).Seconds(),
		Referer:   r.in.Referer(),
		UserAgent: r.in.UserAgent(),
		ID:        r.id,
	}
	if r.route != nil {
		e.Namespace = r.route.rule.spec.Source.Namespace
		e.Route = r.route.rule.spec.Source.Name
	}
	if r.backend != nil {
		key := r.backend.spec.Endpoints
		e.Backend = key.Namespace + "-" + key.Service + "-" + key.Port
	}
	if r.endpoint != nil {
		e.Endpoint = r.endpoint.address
		e.EndpointTime = end.Sub(r.backendStart).Seconds()
	}
	return e
}

// logFormat returns a line without the newline.
type logFormat func(*logEntry) []byte

func logFormatNamed(name string) (logFormat, error) {
	switch name {
	case "common":
		return (*logEntry).common, nil
	case "", "combined":
		return (*logEntry).combined, nil
	case "ingress-nginx":
		return (*logEntry).ingressNginx, nil
	case "json":
		return (*logEntry).json, nil
	}
	return nil, fmt.Errorf("unknown access log format %q; use combined, common, ingress-nginx or json", name)
}

func (e *logEntry) common() []byte {
	return fmt.Appendf(make([]byte, 0, 384), `%s - %s [%s] "%s %s %s" %d %d`, e.Client, logWord(e.User),
		e.Time.Format("02/Jan/2006:15:04:05 -0700"), logWord(e.Method), logWord(e.Target), e.Protocol, e.Status, e.Sent)
}

func (e *logEntry) combined() []byte {
	return fmt.Appendf(e.common(), ` "%s" "%s"`, escapeLog(e.Referer, ' '), escapeLog(e.UserAgent, ' '))
}

func (e *logEntry) ingressNginx() []byte {
	upstream := "- - - -"
	if e.Endpoint != "" {
		upstream = fmt.Sprintf("%s %d %.3f %d", logWord(e.Endpoint), e.Sent, e.EndpointTime, e.Status)
	}
	return fmt.Appendf(e.combined(), " %d %.3f [%s] [] %s %s", e.Received, e.Seconds, logWord(e.Backend), upstream, logWord(e.ID))
}

func (e *logEntry) json() []byte {
	line, _ := json.Marshal(e) // strings, finite numbers and the current time always have an encoding
	return line
}

func logWord(text string) []byte { return escapeLog(text, '!') }

// escapeLog writes quotes, backslashes, bytes below lowest and bytes beyond ASCII as nginx does.
func escapeLog(text string, lowest byte) []byte {
	out := make([]byte, 0, len(text)+1)
	for _, c := range []byte(cmp.Or(text, "-")) {
		if c < lowest || c > '~' || c == '"' || c == '\\' {
			out = fmt.Appendf(out, `\x%02X`, c)
		} else {
			out = append(out, c)
		}
	}
	return out
}

// logBuffer writes lines in the background, so a stalled writer stalls no request.
type logBuffer struct {
	dropped atomic.Uint64

	mu      sync.Mutex
	out     io.Writer
	pending []byte
	flushed chan struct{} // set while a goroutine writes
}

func (l *logBuffer) add(out io.Writer, line []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) > maxPendingLog {
		l.dropped.Add(1)
		return
	}
	l.out = out
	l.pending = append(append(l.pending, line...), '\n')
	if l.flushed == nil {
		l.flushed = make(chan struct{})
		go l.flush()
	}
}

// flush writes the pending lines. Lines that cannot be written are counted as dropped, and are not retried.
func (l *logBuffer) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.pending) > 0 {
		out := l.out
		lines := l.pending
		l.pending = nil
		l.mu.Unlock()
		if n, err := out.Write(lines); err != nil {
			l.dropped.Add(uint64(bytes.Count(lines[n:], []byte("\n"))))
		}
		l.mu.Lock()
	}
	close(l.flushed)
	l.flushed = nil
}

func (l *logBuffer) wait(ctx context.Context) {
	l.mu.Lock()
	flushed := l.flushed
	l.mu.Unlock()
	if flushed != nil {
		select {
		case <-flushed:
		case <-ctx.Done():
		}
	}
}

package logs

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/podlogs"
)

// pieceBytes is the length at which an old agent's line is split.
const pieceBytes = 16 << 10

// oldReader answers a Read with the route of kubectl logs, which agents of v0.2.0 and earlier have. Its cursors are only times.
type oldReader struct {
	agent
	request podlogs.Read
	answer  podlogs.Answer
}

// readOld reads the logs from an agent that lacks the route of read. It stops at the first failure, and the answer must
// not be used on error.
func (a agent) readOld(ctx context.Context, request podlogs.Read, asked []source) (podlogs.Answer, error) {
	r := oldReader{agent: a, request: request}
	for i, src := range asked {
		cursors := map[string]podlogs.Cursor{}
		maps.Copy(cursors, src.After)
		r.answer.Progress = append(r.answer.Progress, podlogs.Progress{Cursors: cursors})
		if src.isGone() { // its name may belong to another pod
			continue
		}
		if err := r.readPod(ctx, i, &src.pod.Status); err != nil {
			return r.answer, err
		}
	}
	return r.answer, nil
}

func (r *oldReader) readPod(ctx context.Context, source int, status *corev1.PodStatus) error {
	for _, c := range slices.Concat(status.InitContainerStatuses, status.ContainerStatuses, status.EphemeralContainerStatuses) {
		if r.request.Container != "" && r.request.Container != c.Name {
			continue
		}
		for _, previous := range []bool{true, false} {
			if err := r.readAttempt(ctx, podlogs.Line{Source: source, Container: c.Name}, previous); err != nil {
				return err
			}
		}
	}
	return nil
}

// readAttempt reads the log of a container's current or previous attempt. It is not an error if there is no such attempt.
func (r *oldReader) readAttempt(ctx context.Context, template podlogs.Line, previous bool) error {
	src := r.request.Sources[template.Source]
	if cursor, ok := r.answer.Progress[template.Source].Cursors[template.Container]; ok {
		src.Since = cursor.Time.Add(time.Nanosecond)
	}
	query := url.Values{"timestamps": {"true"}, "previous": {strconv.FormatBool(previous)}, "sinceTime": {src.Since.Format(time.RFC3339Nano)}}
	if r.request.Until.IsZero() { // the extra line reveals truncation, and sets the cursor if the tail is 0
		query.Set("tailLines", strconv.Itoa(r.request.Limit.Lines+1))
	}
	to := r.base.JoinPath("logs", src.Namespace, src.Name, url.PathEscape(template.Container))
	to.RawQuery = query.Encode()
	response, err := r.do(ctx, http.MethodGet, to, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return r.readLines(response.Body, template)
	case http.StatusBadRequest, http.StatusNotFound: // no such attempt
		return nil
	}
	return errors.New(response.Status)
}

// readLines reads lines of the form TIME TEXT.
func (r *oldReader) readLines(body io.Reader, line podlogs.Line) error {
	defer r.answer.Trim(r.request.Limit)
	in := bufio.NewReaderSize(body, pieceBytes)
	room := r.request.Limit
	for {
		text, partial, err := in.ReadLine()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if !line.Partial {
			var stamp []byte
			stamp, text, _ = bytes.Cut(text, []byte(" "))
			if line.Time.UnmarshalText(stamp) != nil { // a full disk has truncated the record
				continue
			}
		}
		if !r.request.Until.IsZero() && line.Time.After(r.request.Until) {
			return nil
		}
		if cursors := r.answer.Progress[line.Source].Cursors; line.Time.After(cursors[line.Container].Time) {
			cursors[line.Container] = podlogs.Cursor{Time: line.Time}
		}
		line.Text = string(text)
		line.Partial = partial
		r.answer.Lines = append(r.answer.Lines, line)
		if !room.Take(line) {
			room = r.request.Limit
			r.answer.Trim(room)
		}
	}
}
